// One machine in the table: its state, name, values, sparkline, and the age of its last sample.

import { machineLink } from "./controls.js";
import { fillBar, make, setText } from "./elements.js";
import { formatDuration, formatInterval, formatReading, hasErrorBound } from "./format.js";

const STATE_LABELS = { suspect: "not responding", dead: "down", left: "away" }; // for screen readers

function makeMeter(metric) {
  const bar = make("i");
  const text = make("span");
  const className = metric.unit === "%" ? "meter" : "meter plain";
  const cell = make("td", { className, role: "cell" }, bar, text);
  cell.dataset.rank = metric.rank;
  return { cell, bar, text, metric };
}

export class Row {
  visible = true; // on or near the screen

  constructor(node, metrics) {
    this.node = node;
    this.state = make("span", { className: "state" });
    this.meters = metrics.map(makeMeter);
    this.trend = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    this.age = make("td", { className: "age", role: "cell" });
    this.element = make(
      "tr",
      { role: "row", row: this },
      make("th", { scope: "row", role: "rowheader" }, this.state, machineLink(node.name)),
      ...this.meters.map(({ cell }) => cell),
      make("td", { className: "trend", ariaHidden: "true" }, this.trend),
      this.age,
    );
  }

  // Put the error bound of the value in `cell`, if it has one, in the row's tooltip.
  setTooltip(cell) {
    const metric = this.meters.find((meter) => meter.cell === cell)?.metric;
    const reading = metric && this.node.values[metric.index];
    const hasBound = reading && hasErrorBound(reading, metric);
    this.element.title = hasBound ? formatInterval(reading, metric) : "";
  }

  // Update the row. `severities` maps "METRIC MACHINE" to the severity of an alert on that value.
  show({ now, severities, trends }) {
    const { node } = this;
    const className = `${node.severity} ${node.state ?? ""}`;
    if (this.element.className !== className) this.element.className = className;
    const health = node.severity === "fine" ? "" : "has a problem";
    setText(this.state, STATE_LABELS[node.state] ?? health);

    for (const { cell, bar, text, metric } of this.meters) {
      const reading = node.values[metric.index];
      const severity = severities.get(`${metric.name} ${node.name}`) ?? "";
      if (cell.dataset.severity !== severity) cell.dataset.severity = severity;
      bar.hidden = reading === null || metric.unit !== "%";
      setText(text, reading === null ? "–" : formatReading(reading[0], metric, true));
      if (reading !== null) fillBar(bar, reading);
    }
    setText(this.age, node.sampledAt === null ? "" : formatDuration((now - node.sampledAt) / 1000));
    trends?.draw(node.name, this.trend);
  }
}
