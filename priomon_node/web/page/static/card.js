// The cards of the open machine or check: lists, and metrics with their error bound, age and chart.

import { Chart } from "./charts.js";
import { fillBar, make, setText } from "./elements.js";
import {
  formatInterval,
  formatPercent,
  formatQuantity,
  formatReading,
  formatUsage,
  hasErrorBound,
  metricTitle,
} from "./format.js";

// Fill a card with a list, or hide it if there are no entries. `label` and `percent` are optional.
export function drawList(card, heading, entries) {
  const list = make("ul");
  for (const { label, text, percent } of entries) {
    const item = make("li");
    if (label) item.append(make("b", { textContent: label }));
    item.append(text);
    if (percent !== undefined) {
      const bar = make("i", { className: "bar" });
      fillBar(bar, [percent, percent, percent]);
      item.append(bar);
    }
    list.append(item);
  }
  card.hidden = entries.length === 0;
  card.replaceChildren(make("h2", { textContent: heading }), list);
}

// Fill a card with the events of a history response, newest first.
export function drawEvents(card, events, timeLabel) {
  const entries = events.map(({ unix_seconds: time, text }) => ({ label: timeLabel(time), text }));
  drawList(card, "Events", entries.reverse());
}

export class MetricCard {
  #chart = null;
  #showsPastValue = false; // while the pointer is on the chart

  constructor(metric) {
    this.metric = metric;
    this.heading = make("h2", { textContent: metricTitle(metric.name) });
    this.value = make("b");
    this.capacity = make("span", { className: "capacity" });
    this.caption = make("span");
    this.bar = make("i", { className: "bar" });
    this.chartArea = make("div", { className: "chart", hidden: true });
    this.element = make("section", { className: "card" });
    this.element.append(this.heading, this.value, this.capacity, this.caption);
    this.element.append(this.bar, this.chartArea);
  }

  // Show the latest reading, which is [value, low, high] or null if the metric is not measured.
  // `severity` is that of an alert on this metric, or "". If the metric measures a `filesystem`, the
  // card shows its mount point and exact usage, so that it agrees with the list of file systems.
  // `capacity` is what 100% stands for, such as "16 GB", or "".
  show(reading, age, severity, filesystem, capacity) {
    if (filesystem) setText(this.heading, `Storage: ${filesystem.path}`);
    if (this.element.dataset.severity !== severity) {
      this.element.dataset.severity = severity;
      this.#chart?.draw(); // in the new colour
    }
    this.bar.hidden = reading === null || this.metric.unit !== "%" || this.#chart !== null;
    if (!this.bar.hidden) fillBar(this.bar, reading);
    setText(this.capacity, capacity && reading ? `of ${capacity}` : "");

    if (this.#showsPastValue) return;
    if (reading === null) {
      this.#setTexts("not measured", age);
    } else if (filesystem) {
      this.#setTexts(formatPercent(filesystem.percent), formatUsage(filesystem));
    } else {
      const hasBound = hasErrorBound(reading, this.metric);
      const caption = hasBound ? `${formatInterval(reading, this.metric)}, ${age}` : age;
      this.#setTexts(formatReading(reading[0], this.metric), caption);
    }
  }

  // Draw the metric's history from the index `first` on. Pointing at the chart shows a past value.
  drawHistory(allTimes, { mean, low, high }, first, formatTime) {
    const times = allTimes.slice(first);
    const history = { mean: mean.slice(first), low: low.slice(first), high: high.slice(first) };
    const formatValue = (value) => formatQuantity(value, this.metric, true);
    this.chartArea.hidden = false;
    this.#chart ??= new Chart(this.chartArea, this.metric.unit, formatValue);
    this.#chart.onHover = (index) => {
      const value = index === null ? null : (history.mean[index] ?? null);
      this.#showsPastValue = value !== null;
      if (value === null) return;
      this.#setTexts(formatReading(value, this.metric), `at ${formatTime(times[index])}`);
    };
    this.#chart.setData(times, history, formatTime);
  }

  close() {
    this.#chart?.close();
  }

  #setTexts(value, caption) {
    setText(this.value, value);
    setText(this.caption, caption);
  }
}
