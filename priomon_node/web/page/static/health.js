// The health of the open machine's containers, units, arrays and disks. Admins can accept the
// state of an item, and read-only users get a link to log in.

import { isAdmin, send } from "./api.js";
import { button, loginLink } from "./controls.js";
import { make, setText } from "./elements.js";
import { stateMark } from "./uptime.js";

const STATE_LABELS = { failing: "Failing", warning: "Warning", unknown: "Unknown" };
const ACCEPT_HELP = "Accept a known problem to stop its alert until it gets worse.";

export class HealthCard {
  #name = "";
  #drawnItems = ""; // the list is redrawn only when this changes

  // `onChange` is called after an item has been accepted, or that has been undone.
  constructor(onChange) {
    this.onChange = onChange;
    this.summary = make("p");
    this.items = make("ul", { className: "entries" });
    this.help = make("p", { className: "note" });
    this.error = make("p", { role: "alert" });
    this.element = make("section", { id: "health", className: "card", hidden: true });
    const heading = make("h2", { textContent: "Health" });
    this.element.append(heading, this.summary, this.items, this.help, this.error);
  }

  // Show the `health` of the machine `name`. It is null if the machine reports none.
  async show(name, health) {
    if (name !== this.#name) setText(this.error, "");
    this.#name = name;
    this.element.hidden = !health?.summary;
    setText(this.summary, health?.summary ?? "");

    const items = health?.items ?? [];
    const drawnItems = JSON.stringify([name, items]);
    if (drawnItems === this.#drawnItems) return;
    this.#drawnItems = drawnItems;
    const mayAccept = items.length > 0 && (await isAdmin());
    if (drawnItems !== this.#drawnItems) return; // newer items have arrived meanwhile

    const focusedItem = document.activeElement.dataset.item;
    this.items.replaceChildren(...items.map((item) => this.#listItem(item, mayAccept)));
    for (const action of this.items.querySelectorAll("button")) {
      if (action.dataset.item === focusedItem) action.focus();
    }
    if (!items.length) this.help.replaceChildren("No problems found.");
    else if (mayAccept) this.help.replaceChildren(ACCEPT_HELP);
    else this.help.replaceChildren(loginLink(), " to accept a known problem.");
  }

  #listItem(item, mayAccept) {
    const text = make("span", { className: "text", textContent: item.reason });
    if (item.note) text.append(" ", make("small", { textContent: item.note }));
    const label = make("span", { className: "label", textContent: STATE_LABELS[item.state] });
    const element = make("li", {}, stateMark(item.state), label, text);
    element.classList.toggle("accepted", item.accepted);
    if (mayAccept) {
      const action = button(item.accepted ? "Undo" : "Accept", () => this.#toggle(item));
      action.ariaLabel = `${item.accepted ? "Undo accepting" : "Accept"} ${item.name}`;
      action.dataset.item = `${item.kind} ${item.name}`;
      element.append(action);
    }
    return element;
  }

  async #toggle({ kind, name, accepted }) {
    const { error } = await send("v1/accepted", { node: this.#name, kind, name, undo: accepted });
    setText(this.error, error ?? "");
    if (!error) this.onChange();
  }
}
