// Tables of incidents, and the outages that charts shade.

import { useFold } from "../../components/fold.js";
import { Badge } from "../../components/icon.js";
import { Card } from "../../components/layout.js";
import { Named } from "../../components/named.js";
import { hashAround } from "../../components/period.js";
import { Table } from "../../components/table.js";
import { ErrorLine } from "../../components/text.js";
import { agentTime, checkKey, useCluster } from "../../lib/cluster.js";
import { DAY_SECONDS, formatDuration, formatLength, formatTime } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { checkHash, machineHash } from "../../lib/router.js";
import { useApi } from "../../lib/use_api.js";
import { periodQuery } from "../../lib/use_history.js";

/** @typedef {import("../../lib/use_history.js").Period} Period */

const RECENT_DAYS = 30;
const RECENT_AT_FIRST = 5;
const RECOVERY_SECONDS = 300; // an incident that outlasts its cause by more is listed separately
/** The ways in which an incident can end other than by recovering. */
const ENDINGS = new Map(
  Object.entries({
    rule_off: "Its rule was switched off",
    removed: "The machine was removed or renamed",
    unmounted: "It was unmounted",
    not_measured: "It is no longer measured",
    deleted: "It was removed, or is no longer monitored",
    paused: "It was paused",
    accepted: "It was accepted",
  }),
);

/** @param {Incident} incident */
export const durationOf = ({ periods }) =>
  periods.reduce((sum, [start, end]) => sum + (end ?? agentTime()) - start, 0);

/**
 * @param {Incident} incident
 * @returns {Tone}
 */
function toneOf({ severity, in_maintenance: isPlanned }) {
  if (isPlanned) return "planned";
  return severity === "critical" ? "bad" : "warn";
}

/**
 * Put each incident under the occurrence of its cause that was open at the time. An incident stays
 * on its own if it is still open after its cause, or if only its cause was planned.
 * @param {Incident[]} incidents The latest first.
 * @returns {Incident[]}
 */
export function groupIncidents(incidents) {
  const causeOf = (/** @type {Incident} */ effect) =>
    incidents.find(
      (each) =>
        each.id === effect.cause &&
        !each.cause &&
        each.started <= (effect.ended ?? Infinity) &&
        (each.ended ?? Infinity) + RECOVERY_SECONDS >= (effect.ended ?? Infinity) &&
        (effect.in_maintenance || !each.in_maintenance),
    );
  const groups = new Map(incidents.map((each) => [each, /** @type {Incident[]} */ ([])]));
  for (const incident of incidents) {
    const cause = incident.cause && causeOf(incident);
    if (!cause) continue;
    groups.get(cause)?.push(incident);
    groups.delete(incident);
  }
  return [...groups].map(([incident, effects]) => ({ ...incident, effects }));
}

/**
 * Return the second line of an incident's row, which may be empty.
 * @param {Incident} incident
 */
function describeContext({
  in_maintenance: isPlanned,
  is_recovering: isRecovering,
  effects = [],
  periods,
  reason,
}) {
  const names = [...new Set(effects.map(({ subject }) => subject.name))].sort();
  const phrases = [
    isRecovering && "Recovering",
    isPlanned && "Planned",
    periods.length > 1 && `Occurred ${periods.length} times`,
    names.length > 0 && `Affected ${names.join(", ")}`,
    ENDINGS.get(reason ?? ""),
  ];
  return phrases.filter(Boolean).join(" · ");
}

/**
 * Return the fragment of the check or heartbeat that is the subject, if it is one.
 * @param {Subject} [subject]
 */
export function subjectHash(subject) {
  return subject && ["check", "heartbeat"].includes(subject.kind) ? checkHash(subject) : undefined;
}

/**
 * Fetch the incidents of a machine or check in a period.
 * @param {string} about
 * @param {Period} period
 * @returns {{ incidents?: Incident[], error?: string }}
 */
function useIncidents(about, period) {
  const query = `${new URLSearchParams({ about })}&${periodQuery(period)}`;
  const { data, error } = useApi(useCluster().has_history ? `v1/incidents?${query}` : null, 15);
  return { incidents: data?.incidents, error };
}

/**
 * Return the start and end of each incident that one of `rules` raised in a period.
 * @param {string} about
 * @param {Period} period
 * @param {string[]} rules
 */
export function useOutages(about, period, rules) {
  const { incidents = [] } = useIncidents(about, period);
  return incidents
    .filter(({ rule }) => rules.includes(rule))
    .flatMap(({ periods }) => periods.map(([start, end]) => [start, end ?? Infinity]));
}

/**
 * Return the fragment of an incident's subject, at the time of the incident if it has charts.
 * Return nothing if the subject has been removed.
 * @param {Incident} incident
 * @param {Cluster} cluster
 */
function incidentHash(incident, { machines, checks }) {
  const { node, subject } = incident;
  if (!(node ? machines.has(node) : checks.has(checkKey(subject)))) return undefined;
  const hash = node ? machineHash(node) : subjectHash(subject);
  return hash && (node || subject.kind === "check") ? hashAround(hash, incident) : hash;
}

/**
 * With a `period` in Unix time, each row shows where in it the incident lies.
 * @param {{ incidents: Incident[], period?: [number, number], empty: string }} props
 */
export function IncidentTable({ incidents, period, empty }) {
  const cluster = useCluster();
  /** @type {import("../../components/table.js").Column<Incident>[]} */
  const columns = [
    {
      title: "Incident",
      cell(incident) {
        const { title, severity } = incident;
        const href = incidentHash(incident, cluster);
        return html`
          <div class=${incident.ended === null ? "" : "ended"}>
            <${Named} tone=${toneOf(incident)} state=${severity} name=${title} href=${href}>${describeContext(incident)}<//>
          </div>`;
      },
    },
    {
      title: "Started",
      class: "number started",
      cell: ({ started }) => formatTime(started, agentTime()),
    },
    {
      title: "Duration",
      class: "number lasted",
      cell(incident) {
        const seconds = durationOf(incident);
        if (incident.ended !== null) return formatLength(seconds);
        return html`<${Badge} tone=${toneOf(incident)}>${formatDuration(seconds)} so far<//>`;
      },
    },
  ];
  if (period) {
    const [since, until] = period;
    const place = (/** @type {number} */ time) =>
      `${(100 * Math.min(Math.max((time - since) / (until - since), 0), 1)).toFixed(1)}%`;
    columns.splice(1, 0, {
      title: "When",
      class: "wide when",
      cell: ({ started, ended }) =>
        html`<i class="extent" style=${{ "--from": place(started), "--to": place(ended ?? agentTime()) }} />`,
    });
  }
  return html`
    <${Table} class="incidents" label="Incidents" columns=${columns} rows=${incidents} empty=${empty}
      rowKey=${(/** @type {Incident} */ { id, started }) => `${id} ${started}`} rowTone=${toneOf} />`;
}

/**
 * The card with the last month's incidents of a machine or check.
 * @param {{ about: string }} props
 */
export function RecentIncidents({ about }) {
  const { incidents, error } = useIncidents(about, {
    seconds: RECENT_DAYS * DAY_SECONDS,
    until: null,
  });
  const [shown, foldButton] = useFold(incidents ?? [], RECENT_AT_FIRST);
  if (!incidents && !error) return null;
  return html`
    <${Card} id="incidents" title=${html`Incidents <small>last ${RECENT_DAYS} days</small>`} aside=${foldButton}>
      <${ErrorLine} prefix="Cannot load them" error=${error} />
      ${incidents && html`<${IncidentTable} incidents=${shown} empty="No incidents were recorded." />`}
    <//>`;
}
