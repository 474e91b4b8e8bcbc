// Sparklines of one metric's last hour. They are fetched one at a time, to keep the agent's load low.

import { get, pathSegment } from "./api.js";

const REFRESH_MS = 60000; // by then there is one more point
const POINTS = 60;

// Return SVG paths for percentages: a line, and the area under it, which keeps a history of a few
// minutes visible. Each value is 1 unit wide and the chart 100 high. Missing values leave gaps.
function sparkline(values) {
  const exists = (index) => (values[index] ?? null) !== null;
  let line = "";
  let area = "";
  values.forEach((value, x) => {
    if (!exists(x)) return;
    const point = `${x} ${100 - value}`;
    if (exists(x - 1)) {
      line += `L${point}`;
      area += `L${point}`;
    } else {
      line += `M${point}`;
      area += `M${x} 100L${point}`;
    }
    if (!exists(x + 1)) {
      line += "h1";
      area += "h1V100";
    }
  });
  return `<path class="area" d="${area}"/><path d="${line}"/>`;
}

export class Trends {
  #queue = new Map(); // SVG element -> machine name
  #nextRefresh = new WeakMap(); // by SVG element
  #isFetching = false;

  constructor(metric) {
    this.metric = metric;
  }

  // Draw the sparkline of the machine `name` into `svg` if a refresh is due.
  draw(name, svg) {
    if (performance.now() < (this.#nextRefresh.get(svg) ?? 0)) return;
    this.#nextRefresh.set(svg, performance.now() + REFRESH_MS);
    this.#queue.set(svg, name);
    if (!this.#isFetching) this.#drainQueue();
  }

  async #drainQueue() {
    this.#isFetching = true;
    for (const [svg, name] of this.#queue) {
      this.#queue.delete(svg);
      if (!svg.closest("tr").row.visible || !svg.clientWidth) {
        this.#nextRefresh.delete(svg); // the row is off screen, or the layout hides sparklines
        continue;
      }
      const query = `points=${POINTS}&metric=${this.metric}`;
      const response = await get(`v1/history/${pathSegment(name)}?${query}`);
      const values = response?.metrics[this.metric]?.mean;
      if (!values) continue;
      // Start at the first value, so that a short history fills the width.
      const first = Math.max(values.findIndex((value) => value !== null), 0);
      svg.setAttribute("viewBox", `${first} -4 ${POINTS - first} 108`);
      svg.setAttribute("preserveAspectRatio", "none");
      svg.innerHTML = sparkline(values);
    }
    this.#isFetching = false;
  }
}
