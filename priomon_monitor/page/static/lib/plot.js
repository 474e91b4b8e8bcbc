// Draws a series with uPlot: a line for the mean, a band from minimum to maximum, and outages as
// shaded periods. uPlot is loaded on first use.

import { agentUrl } from "./api.js";
import { formatAxisTime } from "./format.js";

const MIN_TRAFFIC_SCALE = 1e5; // B/s; on a smaller scale an idle machine would look busy
const MIN_OUTAGE_PIXELS = 3;
const MIN_DRAG_PIXELS = 5;
const MIN_SWIPE_PIXELS = 20; // a tap moves the finger a little
// The steps of the time axis, in seconds. uPlot's own leave a narrow chart of 5 min with one label.
const TIME_STEPS = [
  ...[1, 5, 10, 15, 30],
  ...[1, 2, 5, 10, 15, 30].map((minutes) => minutes * 60),
  ...[1, 2, 3, 4, 6, 8, 12].map((hours) => hours * 3600),
  ...[1, 2, 3, 5, 7, 10, 15, 30, 60, 90, 180, 365].map((days) => days * 86400),
];
const HATCH_PIXELS = 8; // between two lines

/**
 * @typedef {object} PlotContent
 * @property {number[]} times
 * @property {Series} series
 * @property {string} unit
 * @property {(value: number) => string} formatValue
 * @property {[start: number, end: number][]} [outages]
 * @property {(index: number | null) => void} [onHover] Gets the index under the pointer.
 */

/** @type {Promise<unknown> | null} */
let libraryLoaded = null;

/** Load uPlot. If that fails, the next call tries again. */
export function loadPlotLibrary() {
  libraryLoaded ??= new Promise((onload, onerror) => {
    const [href, src] = ["uPlot.min.css", "uPlot.iife.min.js"].map((name) =>
      agentUrl(`static/vendor/${name}`),
    );
    document.head.append(
      Object.assign(document.createElement("link"), { rel: "stylesheet", href }),
      Object.assign(document.createElement("script"), { src, onload, onerror }),
    );
  }).catch((error) => {
    libraryLoaded = null;
    throw error;
  });
  return libraryLoaded;
}

/**
 * @param {PlotContent} content
 * @returns {import("uplot").AlignedData}
 */
export const plotData = ({ times, series }) => [times, series.low, series.high, series.mean];

/** @param {HTMLElement} element */
export const plotSize = (element) => ({ width: element.clientWidth, height: element.clientHeight });

/**
 * @param {string} unit
 * @param {number} highestValue
 */
function axisMaximum(unit, highestValue) {
  if (unit === "%") return 100;
  return Math.max(highestValue * 1.1, unit === "B/s" ? MIN_TRAFFIC_SCALE : 0) || 1;
}

/**
 * Hatch the outages, so that they cannot be mistaken for the area below a series.
 * @param {import("uplot")} plot
 * @param {[number, number][]} outages
 * @param {string} colour
 */
function shadeOutages(plot, outages, colour) {
  if (!outages.length) return;
  const { ctx, bbox } = plot;
  const right = bbox.left + bbox.width;
  const spacing = HATCH_PIXELS * devicePixelRatio;
  const area = new Path2D();
  ctx.save();
  for (const [start, end] of outages) {
    const from = Math.max(plot.valToPos(start, "x", true), bbox.left);
    const to = Math.min(plot.valToPos(end, "x", true), right);
    if (to < from) continue;
    const width = Math.max(to - from, MIN_OUTAGE_PIXELS);
    ctx.fillStyle = colour + (width < spacing ? "99" : "24"); // a narrow one would be easy to miss
    ctx.fillRect(from, bbox.top, width, bbox.height);
    area.rect(from, bbox.top, width, bbox.height);
  }
  ctx.clip(area);
  ctx.beginPath();
  for (let x = bbox.left - bbox.height; x < right; x += spacing) {
    ctx.moveTo(x, bbox.top + bbox.height);
    ctx.lineTo(x + bbox.height, bbox.top);
  }
  ctx.strokeStyle = `${colour}66`;
  ctx.lineWidth = devicePixelRatio;
  ctx.stroke();
  ctx.restore();
}

/**
 * Create a plot in the colour of the CSS variable `--series`. `content` returns what to draw.
 * @param {HTMLElement} element
 * @param {() => PlotContent} content
 * @param {(since: number, until: number) => void} onSelect Gets the period that a user has dragged.
 * @returns {import("uplot")}
 */
export function createPlot(element, content, onSelect) {
  const style = getComputedStyle(element);
  // The tokens are colours of the form #rrggbb, so two more digits make them translucent.
  const token = (/** @type {string} */ name) => style.getPropertyValue(name).trim();
  const colour = token("--series");
  const fontSize = Number.parseFloat(style.fontSize);
  const axis = {
    stroke: token("--soft"),
    font: `${Math.round(fontSize)}px ${style.fontFamily}`,
    ticks: { show: false },
    grid: { stroke: token("--line"), width: 1 },
  };
  const bandEdge = { stroke: "transparent", points: { show: false } };

  /** @param {import("uplot")} plot */
  function fadingFill({ ctx, bbox }) {
    const gradient = ctx.createLinearGradient(0, bbox.top, 0, bbox.top + bbox.height);
    gradient.addColorStop(0, `${colour}4d`);
    gradient.addColorStop(1, `${colour}0d`);
    return gradient;
  }

  /** @param {import("uplot")} plot */
  function reportSelection(plot) {
    const { left, width } = plot.select;
    plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    // The other charts of the view repeat the selection, without an event of their own.
    if (width > 0 && plot.cursor.event) {
      onSelect(plot.posToVal(left, "x"), plot.posToVal(left + width, "x"));
    }
  }

  /** @type {import("uplot").Options} */
  const options = {
    ...plotSize(element),
    padding: [8, 0, 0, 0],
    legend: { show: false },
    cursor: {
      y: false,
      drag: { x: true, setScale: false, dist: MIN_DRAG_PIXELS },
      sync: { key: "view" },
      points: { fill: colour, size: 7 },
    },
    scales: { y: { range: (_plot, _low, high) => [0, axisMaximum(content().unit, high)] } },
    axes: [
      {
        ...axis,
        grid: { show: false },
        size: 2 * fontSize,
        incrs: TIME_STEPS,
        // Labels that are less than a minute apart have seconds, which makes them wider.
        space: (_plot, _axis, from, to, width) =>
          ((30 * width) / (to - from) >= 5 * fontSize ? 7 : 5) * fontSize,
        // A label at an edge would be cut off, or touch the other axis.
        values: (plot, times, _axis, _space, step) =>
          times.map((time) => {
            const position = plot.valToPos(time, "x");
            const room = Math.min(position, plot.bbox.width / devicePixelRatio - position);
            return room < (step < 60 ? 2.2 : 1.5) * fontSize ? "" : formatAxisTime(time, step);
          }),
      },
      {
        ...axis,
        size: (_plot, labels) =>
          (1.2 + 0.6 * Math.max(4, ...(labels ?? []).map(({ length }) => length))) * fontSize,
        space: 2.8 * fontSize,
        values: (_plot, ticks) => ticks.map((tick) => content().formatValue(tick)),
      },
    ],
    series: [
      {},
      bandEdge,
      bandEdge,
      { stroke: colour, width: 1.6, fill: fadingFill, points: { show: false } },
    ],
    bands: [{ series: [2, 1], fill: `${colour}38` }],
    hooks: {
      drawAxes: [(plot) => shadeOutages(plot, content().outages ?? [], token("--bad-fill"))],
      setSelect: [reportSelection],
      setCursor: [({ cursor }) => content().onHover?.(cursor.idx ?? null)],
    },
  };
  const plot = new uPlot(options, plotData(content()), element);
  selectByTouch(plot, onSelect);
  return plot;
}

/**
 * Let a finger drag across a plot. uPlot follows only the mouse.
 * @param {import("uplot")} plot
 * @param {(since: number, until: number) => void} onSelect
 */
function selectByTouch(plot, onSelect) {
  const { over } = plot;
  let [start, left, width] = [0, 0, 0];
  over.style.touchAction = "pan-y pinch-zoom"; // scrolling cancels the pointer
  for (const type of /** @type {const} */ ([
    "pointerdown",
    "pointermove",
    "pointerup",
    "pointercancel",
  ])) {
    over.addEventListener(type, ({ pointerType, offsetX }) => {
      if (pointerType === "mouse") return;
      const x = Math.min(Math.max(offsetX, 0), over.clientWidth);
      if (type === "pointerdown") start = x;
      if (type === "pointerup" && width >= MIN_SWIPE_PIXELS) {
        onSelect(plot.posToVal(left, "x"), plot.posToVal(left + width, "x"));
      }
      [left, width] = [Math.min(start, x), type === "pointermove" ? Math.abs(x - start) : 0];
      plot.setSelect({ left, top: 0, width, height: over.clientHeight }, false);
    });
  }
}
