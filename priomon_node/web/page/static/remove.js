// The control that removes a dead or stopped machine from the cluster. Read-only users get the
// equivalent command.

import { isAdmin, pathSegment, send } from "./api.js";
import { button, readOnlyAlternative, shellQuote } from "./controls.js";
import { make, setText } from "./elements.js";

const HELP = "Remove a machine that is gone for good. If its agent starts again, it rejoins. ";

export class RemoveSection {
  #name = "";

  constructor(element, onRemoved) {
    this.element = element;
    this.onRemoved = onRemoved;
    this.summary = make("summary");
    this.actions = make("p", { role: "group", ariaLabel: "Remove" });
    this.error = make("p", { role: "alert" });
    element.append(this.summary, this.actions, this.error);
    element.addEventListener("toggle", () => {
      if (element.open) this.#drawActions();
    });
  }

  // Show the control for the machine `name`, or hide it if the name is empty.
  show(name) {
    this.element.hidden = !name;
    if (name === this.#name) return;
    this.#name = name;
    this.element.open = false;
    setText(this.summary, `Remove ${name}`);
    setText(this.error, "");
  }

  async #drawActions() {
    const name = this.#name;
    const mayRemove = await isAdmin();
    if (name !== this.#name) return;
    const controls = mayRemove
      ? [button(`Remove ${name}`, () => this.#remove(name))]
      : readOnlyAlternative(`priomon forget ${shellQuote(name)}`);
    this.actions.replaceChildren(HELP, ...controls);
  }

  async #remove(name) {
    const { error } = await send(`v1/nodes/${pathSegment(name)}`, {}, "DELETE");
    setText(this.error, error ?? "");
    if (!error) this.onRemoved();
  }
}
