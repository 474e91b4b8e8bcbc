// Draws the bar charts of what each priority gets and costs: its reaction time and its samples.

import { byId, create, setText } from "./dom.js";
import { formatLatency } from "./format.js";
import { formatCount } from "./replay.js";

const MIN_UPDATES = 10; // as in reports, a median of fewer is too uncertain to compare
const MAX_BARS_PER_PRIORITY = 4; // the summary has all metrics

const formatNumber = (count) => count.toLocaleString("en");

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

// Return the results of alarms and of each metric, the most urgent first.
function listReactions(truth, priorities) {
  const results = Object.entries(truth?.metrics ?? {}).flatMap(splitByPriority);
  if (truth?.alarms) {
    const { alarms } = truth;
    results.unshift(["alarms", { ...alarms, priority: "critical", changes: alarms.count }]);
  }
  return Object.keys(priorities ?? {}).flatMap((priority) =>
    results
      .filter(([, result]) => result.priority === priority)
      .slice(0, MAX_BARS_PER_PRIORITY)
      .map(([name, result]) => [name, { ...result, updates: result.changes - result.missed }]),
  );
}

export function showLatencies({ truth, priorities }) {
  const entries = listReactions(truth, priorities);
  // Without a median, most updates are still on their way, and the longest wait is a lower limit.
  const seconds = ({ reaction_seconds: { p50, longest } }) => p50 ?? longest;
  const slowest = Math.max(...entries.map(([, result]) => seconds(result)));
  const bars = entries.map(([name, result]) => {
    const time = seconds(result);
    const prefix = result.reaction_seconds.p50 == null ? "over " : "";
    const isUncertain = result.updates < MIN_UPDATES;
    const bar = createBar({
      priority: result.priority,
      subjects: [name],
      share: time ? time / slowest : 0,
      value: time == null ? "-" : prefix + formatLatency(time),
      detail: result.missed
        ? `${formatNumber(result.missed)} of ${formatNumber(result.changes)} missed`
        : formatCount(result.changes, "change"),
    });
    bar.classList.toggle("uncertain", isUncertain);
    return bar;
  });
  byId("latency").replaceChildren(...bars);
  setText("latency-note", compareLatencies(entries));
}

function compareLatencies(entries) {
  const medians = entries
    .filter(([, { updates }]) => updates >= MIN_UPDATES)
    .map(([, result]) => [result.priority, result.reaction_seconds.p50])
    .filter(([, median]) => median != null);
  if (new Map(medians).size < 2) return "Too few changes to compare";
  const [[first, firstMedian], [last, lastMedian]] = [medians[0], medians.at(-1)];
  return `A ${first} change takes ${formatLatency(firstMedian)}, a ${last} one ${formatLatency(lastMedian)}`;
}

export function showSamples({ priorities }) {
  const entries = Object.entries(priorities ?? {}).filter(([, each]) => each.sent + each.skipped);
  const bars = entries.map(([priority, { metrics, sent, skipped }]) => {
    const share = sent / (sent + skipped);
    const value = `${Math.round(100 * (1 - share))}% skipped`;
    const bar = createBar({ priority, subjects: metrics, share, value, detail: "" });
    bar.append(
      create("span", "soft", `${formatNumber(sent)} sent`),
      create("span", "soft value", `${formatNumber(skipped)} skipped`),
    );
    return bar;
  });
  byId("samples").replaceChildren(...bars);
  const total = (key) => entries.reduce((sum, [, result]) => sum + result[key], 0);
  const all = total("sent") + total("skipped");
  setText(
    "samples-note",
    all ? `${formatNumber(total("sent"))} of ${formatNumber(all)} samples had to be sent` : "",
  );
}
