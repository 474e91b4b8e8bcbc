// All containers of the open machine. Selecting one shows the history of its CPU and memory.

import { get, pathSegment } from "./api.js";
import { Chart, loadChartLibrary } from "./charts.js";
import { button } from "./controls.js";
import { make, setText, withCodeSpans } from "./elements.js";
import { formatBytes, formatPercent, formatTime } from "./format.js";
import { stateMark } from "./uptime.js";

const MAX_SPAN_SECONDS = 7 * 86400;
const HISTORY_REFRESH_MS = 60000;
const CHARTS = [
  { title: "CPU", field: "cpu_percent", format: formatPercent },
  { title: "Memory", field: "memory_bytes", format: (bytes) => formatBytes(bytes) },
];

// A container that is healthy but does not run must not look like one that runs.
function markOf({ state, health }) {
  if (health !== "ok") return stateMark(health);
  return stateMark(state === "running" ? "up" : "paused");
}

export class ContainerCard {
  #machine = "";
  #span = 0; // in seconds
  #containers = [];
  #selected = "";
  #historyKey = ""; // changes when the history needs to be fetched again
  #charts = [];

  constructor() {
    this.list = make("ul", { className: "entries" });
    this.note = make("p", { className: "note" });
    this.chartAreas = make("div", { className: "columns" });
    this.historyNote = make("p", { className: "note" });
    this.history = make("li", { className: "history" }, this.chartAreas, this.historyNote);
    const heading = make("h2", { textContent: "Containers" });
    this.element = make("section", { id: "containers", className: "card", hidden: true });
    this.element.append(heading, this.list, this.note);
  }

  // Fetch and show the list. The agent asks the machine for it, which can take a few seconds.
  async refresh(machine, span) {
    if (machine !== this.#machine) this.close();
    this.#machine = machine;
    this.#span = Math.min(span, MAX_SPAN_SECONDS);
    const response = await get(`v1/containers/${pathSegment(machine)}`);
    if (!response || machine !== this.#machine) return;
    const { items, note } = response.containers;
    this.#containers = items;
    this.note.replaceChildren(...withCodeSpans(note));
    this.element.hidden = !items.length && !note;
    this.#draw();
  }

  close() {
    this.#machine = "";
    this.element.hidden = true;
    this.#select("");
  }

  #select(name) {
    this.#selected = name;
    this.#historyKey = "";
    for (const chart of this.#charts.splice(0)) chart.close();
    this.chartAreas.replaceChildren();
    setText(this.historyNote, "");
  }

  #draw() {
    const focused = document.activeElement.dataset.container;
    const rows = this.#containers.flatMap((container) => {
      const row = this.#row(container);
      return container.name === this.#selected ? [row, this.history] : [row];
    });
    this.list.replaceChildren(...rows);
    for (const toggle of this.list.querySelectorAll("button")) {
      if (toggle.dataset.container === focused) toggle.focus({ preventScroll: true });
    }
    if (this.#selected) this.#refreshHistory();
  }

  #row(container) {
    const { name, state, health, cpu_percent: cpu, memory_bytes: memory } = container;
    const toggle = button(name, () => {
      this.#select(name === this.#selected ? "" : name);
      this.#draw();
    });
    toggle.ariaExpanded = name === this.#selected;
    toggle.dataset.container = name;
    const status = make("small", { textContent: health === "ok" ? state : `${state}, ${health}` });
    const amount = (value, format) =>
      make("span", { className: "amount" }, value === null ? "" : format(value));
    const text = make("span", { className: "text" }, toggle, " ", status);
    return make("li", {}, markOf(container), text, amount(cpu, formatPercent), amount(memory, formatBytes));
  }

  async #refreshHistory() {
    const span = this.#span;
    const query = new URLSearchParams({ container: this.#selected, seconds: span });
    const key = `${query} ${Math.floor(Date.now() / HISTORY_REFRESH_MS)}`;
    if (key === this.#historyKey) return;
    this.#historyKey = key;
    const path = `v1/container-history/${pathSegment(this.#machine)}?${query}`;
    const [response] = await Promise.all([get(path), loadChartLibrary()]);
    if (!response || key !== this.#historyKey) return;

    const { history } = response;
    setText(this.historyNote, history.note);
    if (history.running_percent.every((value) => value === null)) return;
    CHARTS.forEach(({ title, field, format }, index) => {
      if (!this.#charts[index]) {
        const area = make("div", { className: "chart" });
        this.chartAreas.append(make("div", {}, make("h3", { textContent: title }), area));
        this.#charts[index] = new Chart(area, "", format); // without a unit, the axis fits the data
      }
      const series = { mean: history[field], low: history[field], high: history[`max_${field}`] };
      this.#charts[index].setData(history.times, series, (time, step) => formatTime(time, span, step));
    });
  }
}
