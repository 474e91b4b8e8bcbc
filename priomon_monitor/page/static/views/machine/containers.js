// All containers of a machine. Selecting one shows the history of its CPU and memory.

import { Chart } from "../../components/chart.js";
import { Icon, Mark } from "../../components/icon.js";
import { Card } from "../../components/layout.js";
import { usePeriod } from "../../components/period.js";
import { Table } from "../../components/table.js";
import { ErrorLine, Message } from "../../components/text.js";
import { pathSegment } from "../../lib/api.js";
import { agentTime } from "../../lib/cluster.js";
import { DAY_SECONDS, formatBytes, formatPercent } from "../../lib/format.js";
import { html, useMemo } from "../../lib/preact.js";
import { useOption } from "../../lib/router.js";
import { HEALTH_STATES } from "../../lib/states.js";
import { useApi } from "../../lib/use_api.js";

const MAX_SPAN_SECONDS = 7 * DAY_SECONDS;
const CHARTS = [
  { title: "CPU", field: "cpu_percent", format: formatPercent },
  { title: "Memory", field: "memory_bytes", format: formatBytes },
];

/**
 * @typedef {object} Container
 * @property {string} name
 * @property {string} state
 * @property {keyof typeof HEALTH_STATES} health
 * @property {number | null} cpu_percent
 * @property {number | null} memory_bytes
 */

/**
 * A container that is healthy but does not run must not look like one that runs.
 * @param {Container} container
 * @param {boolean} isStale
 */
function toneOf({ state, health }, isStale) {
  if (health === "ok" && isStale) return "gone";
  return health === "ok" && state !== "running" ? "paused" : HEALTH_STATES[health].tone;
}

/**
 * Return the steps of a container's history that overlap a period.
 * @param {Json} history
 * @param {number} since
 * @param {number} until
 */
function cropHistory(history, since, until) {
  const countUpTo = (/** @type {number} */ end) =>
    history.times.filter((/** @type {number} */ time) => time <= end).length;
  const [first, last] = [Math.max(countUpTo(since) - 1, 0), countUpTo(until)];
  const crop = (/** @type {unknown} */ value) =>
    Array.isArray(value) ? value.slice(first, last && last + 1) : value;
  return Object.fromEntries(Object.entries(history).map(([key, value]) => [key, crop(value)]));
}

/** @param {{ machine: string, container: string }} props */
function ContainerCharts({ machine, container }) {
  const { seconds, until } = usePeriod();
  // This history can only be requested up to now. Whole hours keep the request the same.
  const span = seconds + (until ? Math.ceil((agentTime() - until) / 3600) * 3600 : 0);
  const query = new URLSearchParams({ container, seconds: `${Math.min(span, MAX_SPAN_SECONDS)}` });
  const { data, error } = useApi(`v1/container-history/${pathSegment(machine)}?${query}`, 60);
  const history = useMemo(
    () => (data && until ? cropHistory(data.history, until - seconds, until) : data?.history),
    [data, seconds, until],
  );
  const hasValues = history?.running_percent.some(
    (/** @type {number | null} */ value) => value !== null,
  );
  // Without a unit, the axis fits the data.
  const charts = CHARTS.map(
    ({ title, field, format }, index) => html`
    <div>
      <h3>${title}</h3>
      <${Chart} label="${title} of ${container}" colour=${index + 1} unit="" formatValue=${format}
        times=${history?.times}
        series=${{ mean: history?.[field], low: history?.[field], high: history?.[`max_${field}`] }} />
    </div>`,
  );
  return html`
    ${hasValues && html`<div class="columns">${charts}</div>`}
    ${history?.note && html`<p class="note"><${Message} text=${history.note} /></p>`}
    <${ErrorLine} prefix="Cannot load the history" error=${error} />`;
}

/** @param {{ machine: string, isStale: boolean }} props */
export function Containers({ machine, isStale }) {
  const { data, error } = useApi(`v1/containers/${pathSegment(machine)}`);
  const [selected, select] = useOption("container", "");
  const { items = [], note } = data?.containers ?? {};
  if (!items.length && !note && !error) return null;
  const isOutdated = items.length > 0 && (isStale || Boolean(error));

  /** @type {import("../../components/table.js").Column<Container>[]} */
  const columns = [
    {
      title: "Name",
      cell: (container) => html`
        <div class="named">
          <${Mark} tone=${toneOf(container, isOutdated)} />
          <button type="button" class="row-link" aria-expanded=${container.name === selected}
            onClick=${() => select(container.name === selected ? "" : container.name)}>
            ${container.name}<${Icon} name="next" />
          </button>
        </div>`,
    },
    {
      title: "State",
      cell: ({ state, health }) => (health === "ok" ? state : `${state}, ${health}`),
    },
    {
      title: "CPU",
      class: "number",
      cell: ({ cpu_percent: cpu }) => (cpu === null ? "–" : formatPercent(cpu)),
    },
    {
      title: "Memory",
      class: "number",
      cell: ({ memory_bytes: bytes }) => (bytes === null ? "–" : formatBytes(bytes)),
    },
  ];
  const detail = (/** @type {Container} */ { name }) =>
    name === selected && html`<${ContainerCharts} machine=${machine} container=${name} />`;
  return html`
    <${Card} id="containers" title="Containers" isStale=${isOutdated}>
      <${Table} label="Containers" columns=${columns} rows=${items} detail=${detail}
        rowKey=${(/** @type {Container} */ { name }) => name} />
      ${note && html`<p class="note"><${Message} text=${note} /></p>`}
      <${ErrorLine} prefix="Cannot load them" error=${error} />
    <//>`;
}
