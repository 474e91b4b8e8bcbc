// Draws the coverage and traffic charts with uPlot, which the page loads as a global.
// A point is [time in seconds, coverage, mean bytes/s per node, bytes/s of the busiest node].

import { formatBytes, formatPercent } from "./format.js";

const HEIGHT_PX = 170;
const darkScheme = matchMedia("(prefers-color-scheme: dark)");

function readColours() {
  const style = getComputedStyle(document.documentElement);
  const read = (name) => style.getPropertyValue(name).trim();
  return { ink: read("--ink"), line: read("--line"), mark: read("--mark"), second: read("--bad") };
}

class Chart {
  constructor(container, series, columns, range, format) {
    Object.assign(this, { container, series, columns, range, format, points: [] });
    this.draw();
    darkScheme.addEventListener("change", () => this.draw());
    new ResizeObserver(() => this.plot.setSize(this.size())).observe(container);
  }

  size() {
    return { width: Math.max(this.container.clientWidth, 200), height: HEIGHT_PX };
  }

  draw() {
    this.plot?.destroy();
    const { ink, line, mark, second } = readColours();
    const axis = {
      stroke: ink,
      grid: { stroke: line, width: 1 },
      ticks: { stroke: line, width: 1 },
    };
    const lines = this.series.map((label, index) => ({
      label,
      stroke: [mark, second][index],
      width: 2,
      dash: index ? [6, 4] : undefined,
      points: { show: false },
      value: (_, value) => (value == null ? "-" : this.format(value)),
    }));
    const options = {
      ...this.size(),
      scales: { x: { time: false }, y: { range: this.range } },
      axes: [
        { ...axis, values: (_, splits) => splits.map((t) => `${t} s`) },
        { ...axis, size: 70, values: (_, splits) => splits.map(this.format) },
      ],
      series: [{ label: "time", value: (_, t) => (t == null ? "-" : `${t} s`) }, ...lines],
      // Show the newest point in the legend, unless the pointer is over another one.
      hooks: {
        draw: [
          (plot) => plot.cursor.idx == null && plot.setLegend({ idx: this.points.length - 1 }),
        ],
      },
    };
    this.plot = new uPlot(options, this.data(), this.container);
  }

  data() {
    return [0, ...this.columns].map((column) => this.points.map((point) => point[column]));
  }

  set(points) {
    this.points = points;
    this.plot.setData(this.data());
  }
}

export class Charts {
  #points = [];

  constructor(coverage, traffic) {
    this.charts = [
      new Chart(coverage, ["coverage"], [1], [0, 1.02], (share) =>
        formatPercent(Math.min(share, 1)),
      ),
      new Chart(
        traffic,
        ["mean", "busiest node"],
        [2, 3],
        (_, low, high) => [0, Math.max(high * 1.1, 100)],
        (rate) => `${formatBytes(rate)}/s`,
      ),
    ];
  }

  set(points) {
    this.#points = points;
    for (const chart of this.charts) chart.set(points);
  }

  add(point) {
    const last = this.#points.at(-1);
    if (!last || point[0] > last[0]) this.set([...this.#points, point]);
  }
}
