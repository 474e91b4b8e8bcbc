// The cluster's events of the last 24 hours, newest first, below the table of machines.

import { get } from "./api.js";
import { button, checkHash, machineLink } from "./controls.js";
import { make } from "./elements.js";
import { formatRecentTime } from "./format.js";

const REFRESH_MS = 15000;
const COLLAPSED_EVENTS = 8;
const MAX_NAMES = 3; // per event

// An event of machines has their names and the rest of a sentence. Others have a whole sentence.
function describeEvent({ nodes, subject, text }) {
  if (!nodes.length) {
    if (!["check", "heartbeat"].includes(subject?.kind)) return make("span", { textContent: text });
    return make("a", { className: "sentence", textContent: text, href: checkHash(subject) });
  }
  const description = make("span");
  nodes.slice(0, MAX_NAMES).forEach((name, index) => {
    if (index > 0) description.append(index === nodes.length - 1 ? " and " : ", ");
    description.append(machineLink(name));
  });
  if (nodes.length > MAX_NAMES) description.append(` and ${nodes.length - MAX_NAMES} more`);
  description.append(` ${text}`);
  return description;
}

function eventItem(event) {
  const time = make("time", { textContent: formatRecentTime(event.unix_seconds) });
  return make("li", {}, time, describeEvent(event));
}

export class Timeline {
  #nextRefresh = 0;
  #events = [];
  #isExpanded = false;

  constructor(element) {
    this.element = element;
    this.list = make("ul");
    this.toggle = button("", () => {
      this.#isExpanded = !this.#isExpanded;
      this.#draw();
    });
    element.append(make("h2", { textContent: "Last 24 hours" }), this.list, this.toggle);
  }

  // Fetch and draw the events if a refresh is due.
  async show() {
    if (performance.now() < this.#nextRefresh) return;
    this.#nextRefresh = performance.now() + REFRESH_MS;
    const response = await get("v1/happened");
    if (!response) return;
    this.#events = response.events.reverse();
    this.#draw();
  }

  #draw() {
    const shown = this.#isExpanded ? this.#events : this.#events.slice(0, COLLAPSED_EVENTS);
    const list = make("ul", {}, ...shown.map(eventItem));
    if (!shown.length) list.append(make("li", { textContent: "No events." }));
    // Leave an unchanged list alone, so that its links keep the focus.
    if (!list.isEqualNode(this.list)) this.list.replaceChildren(...list.children);
    this.toggle.hidden = this.#events.length <= COLLAPSED_EVENTS;
    this.toggle.textContent = this.#isExpanded ? "Show fewer" : `Show all ${this.#events.length}`;
    this.element.hidden = false;
  }
}
