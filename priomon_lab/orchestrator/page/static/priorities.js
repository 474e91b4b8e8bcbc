// Draws what each priority gets and costs: its reaction time, its samples and its accuracy.

import { byId, create, setText } from "./dom.js";
import { formatLatency } from "./format.js";
import { formatCount } from "./replay.js";

const MIN_UPDATES = 10; // as in reports, a median of fewer is too uncertain to compare
const MAX_METRICS_PER_PRIORITY = 4; // the summary has all metrics
const AXIS_SECONDS = [0.1, 60]; // the axis always covers these, so that it stays still during a run

const formatNumber = (count) => count.toLocaleString("en");
const formatMissed = ({ missed, changes }) =>
  `${formatNumber(missed)} of ${formatNumber(changes)} missed`;

function createBar({ priority, subjects, share, value, detail }) {
  const row = create(
    "div",
    "bar",
    create(
      "span",
      "name",
      create("strong", "", priority),
      " ",
      create("span", "soft", subjects.join(", ")),
    ),
    create("span", "value", create("span", "soft", detail), " ", create("strong", "", value)),
    create("span", "meter"),
  );
  row.style.setProperty("--colour", `var(--${priority})`);
  row.style.setProperty("--share", share);
  return row;
}

// Return a metric's results once for each priority that it has in some group.
function splitByPriority([name, result]) {
  if (!result.by_priority) return [[name, result]];
  return Object.entries(result.by_priority).map(([priority, part]) => [
    `${name} of ${part.groups.join(", ")}`,
    { ...part, priority },
  ]);
}

// Return the name and the results of each metric.
const listMetrics = (truth) => Object.entries(truth?.metrics ?? {}).flatMap(splitByPriority);

// Return the results of alarms and of each metric, the most urgent first.
function listReactions(truth, priorities) {
  const results = listMetrics(truth);
  if (truth?.alarms) {
    const { alarms } = truth;
    results.unshift(["alarms", { ...alarms, priority: "critical", changes: alarms.count }]);
  }
  return Object.keys(priorities ?? {}).flatMap((priority) =>
    results
      .filter(([, result]) => result.priority === priority)
      .slice(0, MAX_METRICS_PER_PRIORITY)
      .map(([name, result]) => [name, { ...result, updates: result.changes - result.missed }]),
  );
}

// Return the powers of ten that enclose the times, and a function that gives a time's position.
function createLogAxis(times) {
  const exponents = [...AXIS_SECONDS, ...times].map((time) => Math.log10(time));
  const [first, last] = [Math.floor(Math.min(...exponents)), Math.ceil(Math.max(...exponents))];
  return {
    ticks: Array.from({ length: last - first + 1 }, (_, step) => 10 ** (first + step)),
    locate: (time) => (Math.log10(time) - first) / (last - first),
  };
}

export function showLatencies({ truth, priorities }) {
  const entries = listReactions(truth, priorities);
  // Without a median, most updates are still on their way, and the longest wait is a lower limit.
  const seconds = ({ reaction_seconds: { p50, longest } }) => p50 ?? longest;
  const axis = createLogAxis(entries.map(([, result]) => seconds(result)).filter(Boolean));
  const bars = entries.map(([name, result]) => {
    const time = seconds(result);
    const prefix = result.reaction_seconds.p50 == null ? "over " : "";
    const bar = createBar({
      priority: result.priority,
      subjects: [name],
      share: time ? axis.locate(time) : 0,
      value: time == null ? "-" : prefix + formatLatency(time),
      detail: result.missed ? formatMissed(result) : formatCount(result.changes, "change"),
    });
    bar.classList.toggle("uncertain", result.updates < MIN_UPDATES);
    bar.classList.toggle("empty", time == null);
    return bar;
  });
  byId("latency").replaceChildren(...bars);
  byId("latency").style.setProperty("--decades", axis.ticks.length - 1);
  byId("latency-axis").replaceChildren(
    ...axis.ticks.map((time) => create("span", "", create("span", "", `${time}\u00a0s`))),
  );
  setText("latency-note", compareLatencies(entries));
}

function compareLatencies(entries) {
  const medians = entries
    .filter(([, { updates }]) => updates >= MIN_UPDATES)
    .map(([, result]) => [result.priority, result.reaction_seconds.p50, result])
    .filter(([, median]) => median != null);
  if (new Map(medians).size < 2) return "Too few changes to compare";
  const [first, last] = [medians[0], medians.at(-1)];
  const describe = ([, median, result]) =>
    formatLatency(median) + (result.missed ? ` (${formatMissed(result)})` : "");
  return `A ${first[0]} change takes ${describe(first)}, a ${last[0]} one ${describe(last)}`;
}

export function showSamples({ priorities, truth }) {
  const entries = Object.entries(priorities ?? {}).filter(([, each]) => each.sent + each.skipped);
  const measured = listMetrics(truth).filter(([, { accuracy }]) => accuracy != null);
  const bars = entries.map(([priority, { metrics, sent, skipped }]) => {
    const share = sent / (sent + skipped);
    const value = `${Math.round(100 * (1 - share))}% skipped`;
    const bar = createBar({ priority, subjects: metrics, share, value, detail: "" });
    bar.title = `${formatNumber(sent)} samples sent, ${formatNumber(skipped)} skipped`;
    const own = measured.filter(([, result]) => result.priority === priority);
    bar.append(create("span", "soft accuracy", describeAccuracy(own)));
    return bar;
  });
  byId("samples").replaceChildren(...bars);
  setText("samples-note", describeCost(measured));
}

// List the accuracy of the least accurate metrics.
function describeAccuracy(metrics) {
  const parts = metrics
    .toSorted(([, a], [, b]) => a.accuracy - b.accuracy)
    .slice(0, MAX_METRICS_PER_PRIORITY)
    .map(([name, { accuracy }]) => `${name} ${Math.floor(100 * accuracy)}%`);
  return `Accuracy: ${parts.join(", ") || "-"}`;
}

// Name the metric that loses the most accuracy to the filter.
function describeCost(metrics) {
  const lost = ([, result]) => Math.round(100 * result.beyond_bound.filter);
  const [worst] = metrics.toSorted((a, b) => lost(b) - lost(a));
  if (!worst) return "";
  if (!lost(worst)) return "The filter costs no metric a point of accuracy";
  const [name, { priority }] = worst;
  return `At ${priority} priority, the filter costs ${name} ${formatCount(lost(worst), "point")} of accuracy`;
}
