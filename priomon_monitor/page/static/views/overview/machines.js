// The table of all machines. The tiles of a wall display are the same rows with other styles.

import { Button, Choice } from "../../components/button.js";
import { showDialog } from "../../components/dialog.js";
import { matchesSearch, Search } from "../../components/search.js";
import { InviteDialog } from "../../dialogs/invite.js";
import { useCluster } from "../../lib/cluster.js";
import { compareNames, formatTags, metricTitle } from "../../lib/format.js";
import { html, useRef } from "../../lib/preact.js";
import { useOption } from "../../lib/router.js";
import { machineProblems, metricTones } from "../../lib/states.js";
import { useWindow } from "../../lib/use_window.js";
import { MachineRow } from "./machine_row.js";

const RESORT_MS = 5000; // while the table is sorted by a changing value
const BUILT_IN_METRICS = 4;
const MAX_COLUMNS = 6; // of metrics; the view of one machine shows all
const MAX_MACHINES_WITHOUT_TOOLBAR = 5;
const MAX_LARGE_TILES = 24;
const canHover = matchMedia("(hover: hover)");
const SEVERITIES = ["bad", "warn", "fine", "gone"];
/** @type {[string, string][]} */
const ORDERS = [
  ["worst", "Problems first"],
  ["name", "By name"],
];
/** @type {[string, string][]} */
const LAYOUTS = [
  ["rows", "Rows"],
  ["tiles", "Tiles"],
];

let tabbedAt = -Infinity;
addEventListener("keydown", ({ key }) => {
  if (key === "Tab") tabbedAt = performance.now();
});

/**
 * A metric that has a column. `index` is its place in a machine's values. On narrow screens the
 * style sheet hides the columns with the highest `rank`.
 * @typedef {{ metric: Metric, index: number, rank: number }} MetricColumn
 */

/**
 * Return the columns, with the built-in percentages first.
 * @param {Metric[]} metrics
 * @returns {MetricColumn[]}
 */
function metricColumns(metrics) {
  const listed = metrics.filter((metric) => metric.listed);
  const builtIn = listed.slice(0, BUILT_IN_METRICS);
  builtIn.sort((a, b) => Number(b.unit === "%") - Number(a.unit === "%"));
  return [...builtIn, ...listed.slice(BUILT_IN_METRICS, MAX_COLUMNS)].map((metric, rank) => ({
    metric,
    index: metrics.indexOf(metric),
    rank,
  }));
}

/**
 * Return the key of an order: "worst", "name", "age", "uptime", "containers" or a metric's index.
 * @param {string} order
 * @param {Cluster} cluster
 * @returns {(machine: Machine) => number}
 */
function sortKey(order, { summaries }) {
  switch (order) {
    case "worst":
      return ({ severity }) => SEVERITIES.indexOf(severity);
    case "name":
      return () => 0; // every order falls back to the name
    case "age":
      return ({ sampledAt }) => sampledAt ?? 0;
    case "uptime":
      return ({ name }) => summaries.get(name)?.boot_unix_seconds ?? Number.MAX_VALUE;
    case "containers":
      return ({ name }) => -(summaries.get(name)?.running_containers ?? 0);
    default:
      return ({ values }) => -(values[Number(order)]?.[0] ?? -1);
  }
}

/**
 * Return the machines in an order. Rows that are sorted by a value stay in place for a few seconds,
 * and while the user points at them or tabs through them.
 * @param {Cluster} cluster
 * @param {string} order
 * @param {HTMLElement | null} body
 */
function useSortedMachines(cluster, order, body) {
  const { machines } = cluster;
  const last = useRef({ order: "", at: 0, machines: /** @type {Machine[]} */ ([]) });
  const isSameSet =
    last.current.machines.length === machines.size &&
    last.current.machines.every(({ name, severity }) => machines.get(name)?.severity === severity);
  const isByValue = order !== "worst" && order !== "name";
  const isDue = isByValue && performance.now() - last.current.at > RESORT_MS;
  // A touch screen leaves :hover on whatever was tapped last.
  const isPointedAt = canHover.matches && body?.matches(":hover");
  const isInUse = isPointedAt || performance.now() - tabbedAt < RESORT_MS;
  if (order !== last.current.order || !isSameSet || (isDue && !isInUse)) {
    const key = sortKey(order, cluster);
    const sorted = [...machines.values()].sort(
      (a, b) => key(a) - key(b) || compareNames(a.name, b.name),
    );
    last.current = { order, at: performance.now(), machines: sorted };
  }
  return last.current.machines.map((machine) => machines.get(machine.name) ?? machine);
}

export function MachineList() {
  const cluster = useCluster();
  const [order, setOrder] = useOption("sort", "worst");
  const [layout, setLayout] = useOption("view", "rows", ["rows", "tiles"]);
  const [search, setSearch] = useOption("find", "");
  const body = useRef(/** @type {HTMLElement | null} */ (null));

  let machines = useSortedMachines(cluster, order, body.current);
  if (search) {
    machines = machines.filter((each) =>
      matchesSearch(search, [each.name, each.address, ...formatTags(each)]),
    );
  }
  const { first, end, style } = useWindow(body, machines.length, layout);

  const columns = metricColumns(cluster.metrics);
  const hasContainers = [...cluster.summaries.values()].some(
    (summary) => summary.running_containers || summary.stopped_containers,
  );
  const hasTrends = cluster.has_history && layout === "rows";
  const problems = machineProblems(cluster.notices);
  const shared = { columns, hasContainers, hasTrends, toneOf: metricTones(cluster.notices) };

  /**
   * @param {string} title
   * @param {string} key
   * @param {string} className
   * @param {number} [rank]
   */
  function heading(title, key, className, rank) {
    const direction = key === "name" ? "ascending" : "descending";
    return html`
      <th scope="col" role="columnheader" class=${className} data-rank=${rank}
        aria-sort=${order === key ? direction : undefined}>
        <button type="button" onClick=${() => setOrder(order === key ? "worst" : key)}>${title}</button>
      </th>`;
  }

  const hasOptions = search || order !== "worst" || layout !== "rows";
  const orders = [
    ...ORDERS,
    ...columns.map(({ metric, index }) => [`${index}`, metricTitle(metric.name)]),
    ...(hasContainers ? [["containers", "Containers"]] : []),
    ["uptime", "Uptime"],
  ];
  // It replaces the headings, which a phone has no room for.
  const orderMenu = html`
    <select id="order" aria-label="Order" value=${order} onChange=${(/** @type {Json} */ { target }) => setOrder(target.value)}>
      ${orders.map(([key, title]) => html`<option value=${key}>${title}</option>`)}
    </select>`;
  const toolbar = html`
    <${Search} label="Find a machine" value=${search} onChange=${setSearch} />
    <${Choice} label="Order" options=${ORDERS} value=${order} onChange=${setOrder} />
    <${Choice} label="View" options=${LAYOUTS} value=${layout} onChange=${setLayout} />`;
  const hasFew = machines.length <= MAX_LARGE_TILES;
  const meters = columns.filter(
    ({ metric, rank }) => metric.unit === "%" && rank < BUILT_IN_METRICS,
  );
  const legend = `Bars from the top: ${meters.map(({ metric }) => metricTitle(metric.name)).join(", ")}`;
  const found = machines.length ? `${machines.length} found` : "No name, address or tag matches";
  return html`
    <section class="card machines ${layout} ${hasFew ? "few" : ""}">
      <div class="toolbar">
        <h2>Machines</h2>
        <p id="found" class="note" role="status">${search && found}</p>
        ${(hasOptions || cluster.machines.size > MAX_MACHINES_WITHOUT_TOOLBAR) && toolbar}
        ${cluster.machines.size > 1 && orderMenu}
        <${Button} icon="add" aria-label="Add a machine" onClick=${() => showDialog(InviteDialog, {})}><span>Add</span><//>
      </div>
      ${layout === "tiles" && !hasFew && html`<p class="note legend">${legend}</p>`}
      <table id="machines" role="table" aria-label="Machines" aria-rowcount=${machines.length + 1}>
        <thead role="rowgroup">
          <tr role="row">
            ${heading("Machine", "name", "name")}
            ${hasTrends && html`<th class="trend" aria-hidden="true">CPU, last hour</th>`}
            ${columns.map(({ metric, index, rank }) =>
              heading(
                metricTitle(metric.name),
                `${index}`,
                metric.unit === "%" ? "meter" : "plain",
                rank,
              ),
            )}
            ${hasContainers && heading("Containers", "containers", "containers")}
            ${heading("Uptime", "uptime", "uptime")}
          </tr>
        </thead>
        <tbody role="rowgroup" ref=${body} style=${style}>
          ${machines.slice(first, end).map(
            (machine, offset) => html`
              <${MachineRow} key=${machine.name} machine=${machine} position=${first + offset}
                summary=${cluster.summaries.get(machine.name)} problem=${problems.get(machine.name)}
                ...${shared} />`,
          )}
        </tbody>
      </table>
    </section>`;
}
