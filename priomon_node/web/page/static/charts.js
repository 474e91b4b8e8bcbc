// A metric's history as a chart: a line for the mean, inside a band from minimum to maximum.
// uPlot draws it, and is loaded on first use.

import { agentUrl } from "./api.js";
import { make } from "./elements.js";

const HEIGHT_REM = 9;
const MIN_TRAFFIC_SCALE = 1e5; // B/s; on a smaller scale an idle machine would look busy

const darkMode = matchMedia("(prefers-color-scheme: dark)");
let libraryLoaded = null;

export function loadChartLibrary() {
  libraryLoaded ??= new Promise((onload, onerror) => {
    document.head.append(
      make("link", { rel: "stylesheet", href: agentUrl("static/vendor/uPlot.min.css") }),
      make("script", { src: agentUrl("static/vendor/uPlot.iife.min.js"), onload, onerror }),
    );
  });
  return libraryLoaded;
}

export class Chart {
  #plot = null;
  #data = [[], [], [], []];
  #redraw = () => this.draw();

  onHover = () => {}; // gets the index of the time under the pointer, or null

  constructor(element, unit, formatValue) {
    this.element = element;
    this.unit = unit;
    this.formatValue = formatValue;
    darkMode.addEventListener("change", this.#redraw);
    this.resizeObserver = new ResizeObserver(() => this.#plot?.setSize(this.#size()));
    this.resizeObserver.observe(element);
  }

  #size() {
    const rem = parseFloat(getComputedStyle(document.documentElement).fontSize);
    return { width: Math.max(this.element.clientWidth, 100), height: HEIGHT_REM * rem };
  }

  #axisMaximum(highestValue) {
    if (this.unit === "%") return 100;
    const minimum = this.unit === "B/s" ? MIN_TRAFFIC_SCALE : 0;
    return Math.max(highestValue * 1.1, minimum) || 1;
  }

  // `formatTime` gets a time and the distance between the axis labels, both in seconds.
  setData(times, { low, high, mean }, formatTime) {
    this.formatTime = formatTime;
    this.#data = [times, low, high, mean];
    if (this.#plot) this.#plot.setData(this.#data);
    else this.draw();
  }

  draw() {
    this.#plot?.destroy();
    const style = getComputedStyle(this.element);
    const cssColour = (name) => style.getPropertyValue(name).trim();
    const colour = cssColour("--fill");
    const shade = (percent) => `color-mix(in srgb, ${colour} ${percent}%, transparent)`;

    const axis = {
      stroke: cssColour("--soft"),
      font: `${Math.round(parseFloat(style.fontSize))}px ${style.fontFamily}`,
      ticks: { show: false },
      grid: { stroke: cssColour("--line"), width: 1 },
    };
    const timeAxis = {
      ...axis,
      grid: { show: false },
      size: 24,
      space: 70,
      values: (_plot, times, _axis, _space, step) => times.map((time) => this.formatTime(time, step)),
    };
    const valueAxis = {
      ...axis,
      size: this.unit === "%" ? 46 : 64,
      space: 34,
      values: (_plot, ticks) => ticks.map(this.formatValue),
    };
    const bandEdge = { stroke: "transparent", points: { show: false } };
    const meanLine = { stroke: colour, width: 1.75, fill: shade(12), points: { show: false } };
    const options = {
      ...this.#size(),
      padding: [8, 28, 0, 0],
      legend: { show: false },
      cursor: {
        y: false,
        drag: { x: false },
        sync: { key: "machine" },
        points: { fill: colour, size: 7 },
      },
      scales: { y: { range: (_plot, _low, high) => [0, this.#axisMaximum(high)] } },
      axes: [timeAxis, valueAxis],
      series: [{}, bandEdge, bandEdge, meanLine],
      bands: [{ series: [2, 1], fill: shade(28) }],
      hooks: { setCursor: [({ cursor }) => this.onHover(cursor.idx ?? null)] },
    };
    this.#plot = new uPlot(options, this.#data, this.element);
  }

  close() {
    darkMode.removeEventListener("change", this.#redraw);
    this.resizeObserver.disconnect();
    this.#plot?.destroy();
  }
}
