// Charts of a metric's history. Dragging across one narrows the period of all.

import { agentTime } from "../lib/cluster.js";
import { formatReading, formatTick, formatTime } from "../lib/format.js";
import { createPlot, loadPlotLibrary, plotData, plotSize } from "../lib/plot.js";
import { html, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { Card } from "./layout.js";
import { showPeriod } from "./period.js";
import { ErrorLine } from "./text.js";

const darkMode = matchMedia("(prefers-color-scheme: dark)");

/**
 * `colour` is the number of a `--series` token.
 * @param {{ label: string, colour: number } & import("../lib/plot.js").PlotContent} props
 */
export function Chart({ label, colour, ...content }) {
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const plot = useRef(/** @type {import("uplot") | null} */ (null));
  const latest = useRef(content);
  latest.current = content;
  const [error, setError] = useState("");

  useLayoutEffect(() => {
    const area = /** @type {HTMLElement} */ (element.current);
    function draw() {
      plot.current?.destroy();
      plot.current = area.isConnected ? createPlot(area, () => latest.current, showPeriod) : null;
    }
    const observer = new ResizeObserver(() => plot.current?.setSize(plotSize(area)));
    observer.observe(area);
    darkMode.addEventListener("change", draw);
    loadPlotLibrary().then(draw, () => setError("a script failed to load"));
    return () => {
      observer.disconnect();
      darkMode.removeEventListener("change", draw);
      plot.current?.destroy();
    };
  }, []);
  useLayoutEffect(
    () => plot.current?.setData(plotData(content)),
    [content.times, String(content.outages)],
  );

  const style = { "--series": `var(--series-${colour})` };
  return html`
    <${ErrorLine} prefix="Cannot draw the chart" error=${error} />
    <div class="chart" ref=${element} style=${style} role="img" aria-label=${label} />`;
}

/**
 * A card with a metric's current `value` and its chart. Pointing at the chart shows a past value.
 * `children` replace the chart if there is no history.
 * @param {{
 *   title: string,
 *   metric: Metric,
 *   colour: number,
 *   value: string,
 *   note?: string,
 *   tone?: Tone,
 *   times?: number[],
 *   series?: Series,
 *   outages?: [number, number][],
 *   children?: Children,
 * }} props
 */
export function ChartCard({
  title,
  metric,
  colour,
  value,
  note,
  tone,
  times,
  series,
  outages,
  children,
}) {
  const [index, setIndex] = useState(/** @type {number | null} */ (null));
  const pastValue = index === null ? null : (series?.mean[index] ?? null);
  let figure = html`<b>${value}</b> <small>${note}</small>`;
  if (times && index !== null && pastValue !== null) {
    figure = html`<b>${formatReading(pastValue, metric)}</b> <small>at ${formatTime(times[index], agentTime())}</small>`;
  }
  const chart =
    series &&
    html`
      <${Chart} label="History of ${title}" colour=${colour} times=${times} series=${series}
        unit=${metric.unit} outages=${outages} onHover=${setIndex}
        formatValue=${(/** @type {number} */ tick) => formatTick(tick, metric.unit)} />`;
  return html`
    <${Card} class="chart-card" data-tone=${tone} title=${title} aside=${html`<p>${figure}</p>`}>
      ${chart || children}
    <//>`;
}
