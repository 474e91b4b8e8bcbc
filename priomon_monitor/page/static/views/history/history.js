// The view of past incidents and events, for a period that ends on a chosen day.

import { Button, Choice } from "../../components/button.js";
import { useFold } from "../../components/fold.js";
import { Card, Figures, ViewHeader } from "../../components/layout.js";
import { ErrorLine } from "../../components/text.js";
import { agentTime, useCluster } from "../../lib/cluster.js";
import { formatDate, formatFullDate, formatLength, formatTime } from "../../lib/format.js";
import { html, useMemo } from "../../lib/preact.js";
import { useOption } from "../../lib/router.js";
import { useApi } from "../../lib/use_api.js";
import { Events } from "./events.js";
import { durationOf, groupIncidents, IncidentTable } from "./incidents.js";

const INCIDENTS_AT_FIRST = 25;
/** @type {[string, string][]} */
const LENGTHS = [
  ["1", "Day"],
  ["7", "Week"],
  ["30", "Month"],
];

/**
 * Return the local midnight that is `days` after the start of a date, in Unix time.
 * @param {string} date Such as "2026-03-29".
 * @param {number} days
 */
function midnight(date, days) {
  const time = new Date(`${date}T00:00`);
  return time.setDate(time.getDate() + days) / 1000;
}

/**
 * Return the local date of a Unix time, in the form that a date field uses.
 * @param {number} time
 */
function dateOf(time) {
  const offset = new Date(time * 1000).getTimezoneOffset() * 60;
  return new Date((time - offset) * 1000).toISOString().slice(0, 10);
}

/**
 * Return the figures of a period. They leave out maintenance.
 * @param {Incident[]} groups
 */
function summarize(groups) {
  const incidents = groups.filter((incident) => !incident.in_maintenance);
  const ended = incidents.filter((incident) => incident.ended !== null);
  const resolved = ended.filter(({ reason }) => (reason ?? "recovered") === "recovered");
  const longest = Math.max(...resolved.map(durationOf));
  return [
    { label: "Incidents", value: incidents.length },
    {
      label: "Critical",
      value: incidents.filter(({ severity }) => severity === "critical").length,
    },
    { label: "Still open", value: incidents.length - ended.length },
    { label: "Longest resolved", value: resolved.length ? formatLength(longest) : "–" },
  ];
}

/** @param {{ query: string, since: number, until: number }} props */
function Incidents({ query, since, until }) {
  const { data, error } = useApi(`v1/incidents?${query}`, 15);
  const incidents = useMemo(() => groupIncidents(data?.incidents ?? []), [data]);
  const [shown, foldButton] = useFold(incidents, INCIDENTS_AT_FIRST);
  const errorLine = html`<${ErrorLine} prefix="Cannot load the incidents" error=${error} />`;
  if (!data) return errorLine;

  const { omitted, oldest_unix_seconds: oldest } = data;
  const start = `This agent's history begins at ${formatTime(oldest, agentTime())}.`;
  if (oldest >= until && !incidents.length)
    return html`<p id="incidents" class="card">No data. ${start}</p>`;
  return html`
    ${errorLine}
    <${Figures} figures=${summarize(incidents)} />
    <${Card} id="incidents" title="Incidents" aside=${foldButton}>
      <${IncidentTable} incidents=${shown} period=${[since, Math.min(until, agentTime())]} empty="No incidents were recorded." />
      ${omitted > 0 && html`<p class="note">${omitted} earlier incidents are not shown. Choose a shorter period.</p>`}
      ${oldest > since && html`<p class="note">${start}</p>`}
    <//>`;
}

export function HistoryView() {
  const { has_history: hasHistory, self } = useCluster();
  const today = dateOf(agentTime());
  const [wantedDate, setDate] = useOption("date", today);
  const [length, setLength] = useOption(
    "days",
    "7",
    LENGTHS.map(([days]) => days),
  );
  if (!hasHistory) {
    const lead = html`${self} keeps no history. To keep one, set <code>state_dir</code>, and set <code>history</code> to a size.`;
    return html`<${ViewHeader} title="History" lead=${lead} />`;
  }

  const isPast = wantedDate < today && midnight(wantedDate, 0) > 0; // false for an invalid date
  const [date, days] = [isPast ? wantedDate : today, Number(length)];
  const [since, until] = [midnight(date, 1 - days), midnight(date, 1)];
  const query = isPast ? `since=${since}&until=${until}` : `since=${since}`;
  const lastDay = formatFullDate(until - 1);
  const step = (/** @type {number} */ change) =>
    setDate(dateOf(Math.min(midnight(date, change), agentTime())));
  return html`
    <${ViewHeader} title="History" lead=${days > 1 ? `${formatDate(since)} to ${lastDay}` : lastDay}>
      <${Choice} label="Period" options=${LENGTHS} value=${length} onChange=${setLength} />
      <div class="actions">
        <${Button} icon="back" aria-label="Earlier" onClick=${() => step(-days)} />
        <${DateField} value=${date} max=${today} onChange=${setDate} />
        <${Button} icon="next" aria-label="Later" disabled=${!isPast} onClick=${() => step(days)} />
      </div>
    <//>
    <${Incidents} query=${query} since=${since} until=${until} />
    <${Events} query=${query} since=${since} />`;
}

/**
 * The field is updated only when `value` changes, so that a date that is half typed stays.
 * @param {{ value: string, max: string, onChange: (date: string) => void }} props
 */
function DateField({ value, max, onChange }) {
  const onInput = (/** @type {{ target: HTMLInputElement }} */ { target }) =>
    target.value && target.validity.valid && onChange(target.value);
  return useMemo(
    () =>
      html`<input type="date" aria-label="Last day" value=${value} min="2000-01-01" max=${max} onInput=${onInput} />`,
    [value, max],
  );
}
