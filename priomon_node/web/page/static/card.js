// A metric of the machine that is open: its value, how exact and how old that is, and its course.

import { Chart } from "./charts.js";
import { fill, make, say } from "./elements.js";
import { between, percentage, quantity, reading, title, usage } from "./words.js";

export class Card {
  #chart = null;
  #pointed = false; // at a time in the past

  constructor(metric) {
    this.metric = metric;
    this.value = make("b");
    this.about = make("span");
    this.bar = make("i", { className: "bar" });
    this.course = make("div", { className: "course", hidden: true });
    this.heading = make("h2", { textContent: title(metric.name) });
    this.element = make("section", { className: "card" }, this.heading, this.value, this.about, this.bar, this.course);
  }

  // Show the newest [value, low, high], null if it is not measured; `concern` is the severity of a notice about it, or "".
  // If the metric measures a file system, its mount point and exact usage are shown, so that the card agrees with the list.
  show(value, age, concern, filesystem) {
    if (filesystem) say(this.heading, `Storage: ${filesystem.path}`);
    if (this.element.dataset.concern !== concern) {
      this.element.dataset.concern = concern;
      this.#chart?.draw(); // in another colour
    }
    this.bar.hidden = value === null || this.metric.unit !== "%" || this.#chart !== null;
    if (!this.bar.hidden) fill(this.bar, value);
    if (this.#pointed) return;
    if (filesystem && value !== null) {
      say(this.value, percentage(filesystem.percent));
      say(this.about, usage(filesystem));
      return;
    }
    say(this.value, value === null ? "not measured" : reading(value[0], this.metric));
    const isExact = value !== null && value[1] !== null && this.metric.unit !== "failing";
    say(this.about, isExact ? `${between(value, this.metric)}, ${age}` : age);
  }

  // Draw its course, {mean, low, high}, and show the value at the time that somebody points at. `tell` makes text of a time.
  draw(times, course, tell) {
    this.course.hidden = false;
    this.#chart ??= new Chart(this.course, this.metric.unit, (value) => quantity(value, this.metric, true));
    this.#chart.point = (index) => {
      const value = index === null ? null : (course.mean[index] ?? null);
      this.#pointed = value !== null;
      if (!this.#pointed) return;
      say(this.value, reading(value, this.metric));
      say(this.about, `at ${tell(times[index])}`);
    };
    this.#chart.set(times, course, tell);
  }

  close() {
    this.#chart?.close();
  }
}
