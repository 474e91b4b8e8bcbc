// Draws the bar charts of what each priority gets and costs: its latency and its samples.

import { byId, create, setText } from "./dom.js";
import { formatLatency } from "./format.js";
import { formatCount } from "./replay.js";

const MIN_UPDATES = 10; // as in reports, a median of fewer is too uncertain to compare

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

export function showLatencies({ priorities, metrics }) {
  const entries = Object.entries(priorities ?? {});
  const hasAlarms = metrics.some(({ alarm }) => alarm != null);
  // Without a median, most updates are still on their way, and the longest wait is a lower limit.
  const seconds = ({ reaction_seconds: { p50, longest } }) => p50 ?? longest;
  const slowest = Math.max(...entries.map(([, result]) => seconds(result)));
  const bars = entries.map(([priority, result]) => {
    const time = seconds(result);
    const prefix = result.reaction_seconds.p50 == null ? "over " : "";
    const isUncertain = result.updates < MIN_UPDATES;
    const bar = createBar({
      priority,
      subjects: [...(priority === "critical" && hasAlarms ? ["alarms"] : []), ...result.metrics],
      share: time ? time / slowest : 0,
      value: time == null ? "-" : prefix + formatLatency(time),
      detail: formatCount(result.updates, "update"),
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
    .map(([priority, result]) => [priority, result.reaction_seconds.p50])
    .filter(([, median]) => median != null);
  if (medians.length < 2) return "Too few updates to compare";
  const [[first, firstMedian], [last, lastMedian]] = [medians[0], medians.at(-1)];
  return `A ${first} update takes ${formatLatency(firstMedian)}, a ${last} one ${formatLatency(lastMedian)}`;
}

export function showSamples({ priorities }) {
  const entries = Object.entries(priorities ?? {}).filter(([, { sent }]) => sent);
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
