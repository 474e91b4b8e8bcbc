// Draws the traffic over time with uPlot, which the page loads as a global.
// A point is [time in seconds, coverage, mean bytes/s per node, bytes/s of the busiest node].

import { onRestyle, readToken } from "./dom.js";
import { formatBytes } from "./format.js";

const HEIGHT_PX = 170;

const formatRate = (rate) => `${formatBytes(rate)}/s`;
const formatTime = (time) => `${time} s`;

export class TrafficChart {
  #points = [];
  #plot;

  constructor(container) {
    this.container = container;
    onRestyle(container, () => this.#draw());
  }

  set(points) {
    this.#points = points;
    this.#plot?.setData(this.#columns());
  }

  add(point) {
    const last = this.#points.at(-1);
    if (!last || point[0] > last[0]) this.set([...this.#points, point]);
  }

  #columns() {
    return [0, 2, 3].map((column) => this.#points.map((point) => point[column]));
  }

  #draw() {
    const axis = {
      stroke: readToken("soft"),
      font: `12px ${readToken("font")}`,
      grid: { stroke: readToken("line"), width: 1 },
      ticks: { show: false },
    };
    const line = { width: 2, points: { show: false } };
    const options = {
      width: Math.max(this.container.clientWidth, 200),
      height: HEIGHT_PX,
      scales: {
        x: { time: false },
        y: { range: (_plot, _low, high) => [0, Math.max(high * 1.1, 100)] },
      },
      axes: [
        { ...axis, size: 28, values: (_, times) => times.map(formatTime) },
        { ...axis, size: 70, values: (_, rates) => rates.map(formatRate) },
      ],
      series: [
        {},
        { ...line, label: "mean", stroke: readToken("series-2") },
        { ...line, label: "busiest node", stroke: readToken("series-4"), dash: [6, 4] },
      ],
      legend: { live: false },
      cursor: { show: false },
    };
    this.#plot?.destroy();
    this.#plot = new uPlot(options, this.#columns(), this.container);
  }
}
