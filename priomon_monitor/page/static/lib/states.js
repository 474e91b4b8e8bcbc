// The names and tones of the states of machines and checks, and the counts of those states.

import { isCutOff, isStale, secondsSince } from "./cluster.js";
import { compareNames, formatCount, formatDuration } from "./format.js";

/**
 * In the order in which checks are listed.
 * @type {Record<CheckState, { label: string, tone: Tone }>}
 */
const CHECK_STATES = {
  down: { label: "Down", tone: "bad" },
  warning: { label: "Warning", tone: "warn" },
  unknown: { label: "Unknown", tone: "gone" },
  up: { label: "Up", tone: "fine" },
  paused: { label: "Paused", tone: "paused" },
};
/** @type {Partial<Record<CheckState, string>>} */
const JOB_LABELS = { up: "On schedule", down: "Failing" };
const CHECK_ORDER = Object.keys(CHECK_STATES);
const MACHINE_STATES = { alive: "Up", suspect: "Not responding", dead: "Down", left: "Away" };

/** @param {CheckId} check */
export const checkTitle = ({ name, node }) => (node ? `${name} on ${node}` : name);

/**
 * Return the label and tone of a check, a job, or one machine's result. Planned downtime is not red.
 * @param {{ state: CheckState, kind?: string, in_maintenance?: boolean }} check
 * @returns {{ label: string, tone: Tone }}
 */
export function checkState({ state, kind, in_maintenance: inMaintenance }) {
  if (inMaintenance && state === "down") return { label: "Down, silenced", tone: "planned" };
  const { label, tone } = CHECK_STATES[state];
  return { label: (kind === "heartbeat" && JOB_LABELS[state]) || label, tone };
}

/** @param {Check} check */
export const isJob = ({ kind }) => kind === "heartbeat";

/**
 * Return the checks and the heartbeats of a cluster, both with problems first.
 * @param {Cluster["checks"]} all
 */
export function splitChecks(all) {
  const rank = (/** @type {Check} */ check) => CHECK_ORDER.indexOf(check.state);
  const sorted = [...all.values()].sort(
    (a, b) => rank(a) - rank(b) || compareNames(checkTitle(a), checkTitle(b)),
  );
  return { checks: sorted.filter((check) => !isJob(check)), jobs: sorted.filter(isJob) };
}

/**
 * @param {string} label
 * @param {number | null} since
 */
function withDuration(label, since) {
  return since === null ? label : `${label} for ${formatDuration(secondsSince(since))}`;
}

/**
 * Return a text such as "Down for 6 min".
 * @param {Check} check
 */
export function describeCheckState(check) {
  const { label, tone } = checkState(check);
  return withDuration(label, tone === "planned" ? null : check.stateChangedAt);
}

/**
 * Return a text such as "Up", or "Down for 6 min".
 * @param {Machine} machine
 */
export function describeMachineState({ state, stateChangedAt }) {
  if (state === null) return "Known"; // failure detection is off
  const label = state === "dead" && isCutOff() ? "Unreachable" : MACHINE_STATES[state];
  return withDuration(label, state === "alive" ? null : stateChangedAt);
}

/**
 * Return the worst of some tones. An unknown state is worse than a healthy one.
 * @param {Tone[]} tones
 */
export function worstTone(tones) {
  /** @type {Tone[]} */
  const order = ["bad", "warn", "planned", "gone", "fine", "paused"];
  return order.find((tone) => tones.includes(tone)) ?? "fine";
}

/** @typedef {{ fine: number, total: number, tone: Tone }} Tally */

/**
 * @param {Tone[]} tones
 * @returns {Tally}
 */
function tally(tones) {
  const fine = tones.filter((tone) => tone === "fine").length;
  return { fine, total: tones.length, tone: worstTone(tones) };
}

/**
 * A problem that is silenced counts as planned.
 * @param {Notice} notice
 * @returns {Tone}
 */
export const noticeTone = ({ silenced, severity }) => (silenced ? "planned" : severity);

/**
 * Return the first sentence of a notice, and the others.
 * @param {Notice} notice
 */
export function splitNotice({ text, resolves }) {
  const [title, ...details] = text.split(/(?<=[.]) /);
  if (resolves) details.push(`It resolves ${resolves}.`);
  return { title, details: details.join(" ") };
}

/**
 * Return the worst problem of each machine that has one, by name. One that is not silenced wins.
 * @param {Notice[]} notices The worst first.
 */
export function machineProblems(notices) {
  /** @type {Map<string, Notice>} */
  const problems = new Map();
  for (const notice of notices) {
    const known = problems.get(notice.node);
    if (!notice.check && (!known || (known.silenced && !notice.silenced))) {
      problems.set(notice.node, notice);
    }
  }
  return problems;
}

/**
 * @param {Machine} machine
 * @param {Notice} [problem] Its entry in `machineProblems`.
 */
function alertTone({ severity }, problem) {
  return problem && severity !== "gone" ? noticeTone(problem) : severity;
}

/**
 * A machine that has just stopped responding does not count as a problem yet, but is not green.
 * @param {Machine} machine
 * @param {Notice} [problem] Its entry in `machineProblems`.
 */
export function machineTone(machine, problem) {
  const tone = alertTone(machine, problem);
  return tone === "fine" && isStale(machine) ? "gone" : tone;
}

/**
 * Count the machines that are fine. Those that may be off, such as laptops, are left out while off.
 * @param {Cluster} cluster
 */
export function tallyMachines({ machines, notices }) {
  const problems = machineProblems(notices);
  const tones = [...machines.values()].map((each) => alertTone(each, problems.get(each.name)));
  return tally(isCutOff() ? tones : tones.filter((tone) => tone !== "gone"));
}

/**
 * Count the checks that are up. Paused ones are left out.
 * @param {Check[]} checks
 */
export function tallyChecks(checks) {
  const active = checks.filter(({ state }) => state !== "paused");
  return tally(active.map((check) => checkState(check).tone));
}

/**
 * Return the tone of the whole cluster. It is not fine while the agent is catching up, or while a
 * check or job is unknown, unless that is the local check of a machine that may be off.
 * @param {Cluster} cluster
 */
export function clusterTone(cluster) {
  const checks = [...cluster.checks.values()].filter(
    ({ node }) => !node || cluster.machines.get(node)?.severity !== "gone",
  );
  const own = cluster.is_catching_up ? "gone" : "fine";
  const tone = worstTone([own, tallyMachines(cluster).tone, tallyChecks(checks).tone]);
  // A problem has no notice until it has lasted for a while, and none if its rule is off.
  return worstTone([tone === "bad" ? "warn" : tone, ...cluster.notices.map(noticeTone)]);
}

/**
 * Return a function that gives the severity of the worst alert on a machine's metric, if any.
 * @param {Notice[]} notices
 * @returns {(machine: string, metric: string) => Tone | undefined}
 */
export function metricTones(notices) {
  const tones = new Map();
  for (const { metric, node, severity } of notices) {
    const key = `${metric} ${node}`;
    if (tones.get(key) !== "bad") tones.set(key, severity);
  }
  return (machine, metric) => tones.get(`${metric} ${machine}`);
}

/**
 * The states of containers, units, arrays and disks, the worst first.
 * @satisfies {Record<string, { label: string, tone: Tone }>}
 */
export const HEALTH_STATES = {
  failing: { label: "Failing", tone: "bad" },
  warning: { label: "Warning", tone: "warn" },
  unknown: { label: "Unknown", tone: "gone" },
  ok: { label: "Ok", tone: "fine" },
};

/**
 * Return a text such as "1 down · 11 up", or with a `noun`, "1 check down · 11 checks up".
 * @param {Check[]} checks
 * @param {string} [noun]
 */
export function summarizeStates(checks, noun) {
  /** @type {Map<string, number>} */
  const counts = new Map();
  for (const check of checks) {
    const label = checkState(check).label.toLowerCase();
    counts.set(label, (counts.get(label) ?? 0) + 1);
  }
  return [...counts]
    .map(([label, count]) => `${noun ? formatCount(count, noun) : count} ${label}`)
    .join(" · ");
}
