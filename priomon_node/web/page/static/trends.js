// The last hour of a metric as a small line. One machine is asked for at a time, so that the agent never has much to do.

import { at, segment } from "./agent.js";

const AGAIN = 60000; // ms until the same machine is asked for again, which then has another point
const POINTS = 60;

// Paths through values in %, 1 wide for each and 100 high, with gaps where nothing is known: a line and the area below it. The area makes
// a chart of the first few minutes, which would be a speck without it.
function paths(values) {
  const known = (at) => values[at] !== null && values[at] !== undefined;
  let [line, area] = ["", ""];
  values.forEach((value, x) => {
    if (!known(x)) return;
    const [begins, ends, point] = [!known(x - 1), !known(x + 1), `${x} ${100 - value}`];
    line += `${begins ? "M" : "L"}${point}${ends ? "h1" : ""}`;
    area += `${begins ? `M${x} 100` : ""}L${point}${ends ? "h1V100" : ""}`;
  });
  return `<path class="area" d="${area}"/><path d="${line}"/>`;
}

export class Trends {
  #waiting = new Map(); // names by the place to draw in
  #due = new WeakMap();
  #busy = false;

  constructor(metric) {
    this.metric = metric;
  }

  // Draw the trend of the machine `name` into `place`, an SVG element, if it is time for that.
  draw(name, place) {
    if (performance.now() < (this.#due.get(place) ?? 0)) return;
    this.#due.set(place, performance.now() + AGAIN);
    this.#waiting.set(place, name);
    if (!this.#busy) this.#work();
  }

  async #work() {
    this.#busy = true;
    for (const [place, name] of this.#waiting) {
      this.#waiting.delete(place);
      if (!place.closest("tr").row.visible || !place.clientWidth) {
        this.#due.delete(place); // the row is off screen, or the layout has no room for the curve
        continue;
      }
      const answer = await fetch(at(`v1/history/${segment(name)}?points=${POINTS}&metric=${this.metric}`)).catch(() => null);
      const course = answer?.ok && (await answer.json()).metrics[this.metric];
      if (!course) continue;
      const first = Math.max(course.mean.findIndex((value) => value !== null), 0); // a young history gets all the room
      place.setAttribute("viewBox", `${first} -4 ${POINTS - first} 108`);
      place.setAttribute("preserveAspectRatio", "none");
      place.innerHTML = paths(course.mean);
    }
    this.#busy = false;
  }
}
