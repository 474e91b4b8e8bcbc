// The processes, containers and services that use the most CPU and memory on the open machine.

import { get, pathSegment } from "./api.js";
import { make, withCodeSpans } from "./elements.js";
import { formatBytes, formatPercent } from "./format.js";

const MAX_ENTRIES = 5; // per list

function drawEntries(list, entries, formatUsage) {
  const items = entries.slice(0, MAX_ENTRIES).map((entry) => {
    const name = make("span", { className: "text", textContent: entry.name });
    if (entry.kind !== "process") name.append(" ", make("small", { textContent: entry.kind }));
    return make("li", {}, name, make("span", { className: "amount" }, formatUsage(entry)));
  });
  list.replaceChildren(...items);
  list.parentNode.hidden = items.length === 0;
}

export class BusiestCard {
  #name = "";

  constructor() {
    this.cpu = make("ul", { className: "entries" });
    this.memory = make("ul", { className: "entries" });
    this.note = make("p", { className: "note" });
    const column = (title, list) => make("div", {}, make("h3", { textContent: title }), list);
    const columns = [column("By CPU", this.cpu), column("By memory", this.memory)];
    this.element = make(
      "section",
      { id: "busiest", className: "card", hidden: true },
      make("h2", { textContent: "Busiest processes" }),
      make("div", { className: "columns" }, ...columns),
      this.note,
    );
  }

  // Fetch and show the lists. The agent asks the machine for them, which can take a few seconds.
  async refresh(name) {
    this.#name = name;
    const response = await get(`v1/busiest/${pathSegment(name)}`);
    if (!response || name !== this.#name) return;
    const { cpu, memory, note } = response.busiest;
    drawEntries(this.cpu, cpu, (entry) => formatPercent(entry.cpu_percent));
    drawEntries(this.memory, memory, (entry) => formatBytes(entry.memory_bytes));
    this.note.replaceChildren(...withCodeSpans(note));
    this.element.hidden = !cpu.length && !memory.length && !note;
  }
}
