// A machine in the table: its name, its values, with a bar for each that is in %, the last hour, and how old all that is.

import { fill, make, say } from "./elements.js";
import { between, duration, quantity } from "./words.js";

const STATES = { suspect: "does not answer", dead: "down", left: "away" };

export class Row {
  visible = true; // on the screen, or near it

  constructor(node, metrics) {
    this.node = node;
    this.state = make("span", { className: "state" });
    const name = make("a", { textContent: node.name, href: `#${new URLSearchParams({ machine: node.name })}` });
    this.meters = metrics.map((metric) => {
      const [bar, text] = [make("i"), make("span")];
      const cell = make("td", { className: metric.unit === "%" ? "meter" : "meter plain", role: "cell" }, bar, text);
      cell.dataset.rank = metric.rank;
      return { cell, bar, text, metric };
    });
    this.trend = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    this.age = make("td", { className: "age", role: "cell" });
    this.element = make(
      "tr",
      { role: "row", row: this },
      make("th", { scope: "row", role: "rowheader" }, this.state, name),
      ...this.meters.map(({ cell }) => cell),
      make("td", { className: "trend", ariaHidden: "true" }, this.trend),
      this.age,
    );
  }

  // Say how exact the value in a cell is, once somebody points at it.
  explain(cell) {
    const metric = this.meters.find((meter) => meter.cell === cell)?.metric;
    const reading = metric && this.node.values[metric.index];
    if (reading && reading[1] !== null) cell.title = between(reading, metric);
  }

  // `concerns` has the severity of notices by metric and machine.
  show({ now, concerns, trends }) {
    const { node } = this;
    const look = `${node.severity} ${node.state ?? ""}`;
    if (this.element.className !== look) this.element.className = look;
    say(this.state, STATES[node.state] ?? (node.severity === "fine" ? "" : "has a problem"));
    this.meters.forEach(({ cell, bar, text, metric }) => {
      const value = node.values[metric.index];
      const concern = concerns.get(`${metric.name} ${node.name}`) ?? "";
      if (cell.dataset.concern !== concern) cell.dataset.concern = concern;
      bar.hidden = value === null || metric.unit !== "%";
      say(text, value === null ? "–" : quantity(value[0], metric, true));
      if (value !== null) fill(bar, value);
    });
    say(this.age, node.sampled === null ? "" : duration((now - node.sampled) / 1000));
    trends?.draw(node.name, this.trend);
  }
}
