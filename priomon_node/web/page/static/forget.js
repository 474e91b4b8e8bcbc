// Below the state of a machine that is down or away: remove it from the cluster. Those who may not do that here get the command for it.

import { at, segment } from "./agent.js";
import { make, say } from "./elements.js";
import { forReaders, order, quoted } from "./orders.js";

export class Forget {
  #name = "";

  // `removed` is called once a machine is no member any more.
  constructor(place, removed) {
    this.place = place;
    this.removed = removed;
    this.title = make("summary");
    this.actions = make("p", { role: "group", ariaLabel: "Remove" });
    this.trouble = make("p", { role: "alert" });
    place.append(this.title, this.actions, this.trouble);
    place.addEventListener("toggle", () => place.open && this.#offer());
  }

  // Offer it for the machine of this name, for none if it is empty.
  show(name) {
    this.place.hidden = !name;
    if (name === this.#name) return;
    [this.#name, this.place.open] = [name, false];
    say(this.title, `Remove ${name}`);
    say(this.trouble, "");
  }

  async #offer() {
    const name = this.#name;
    const answer = await fetch(at("v1/silences")).catch(() => null); // which says whether orders are taken
    const may = answer?.ok && (await answer.json()).may_change;
    if (name !== this.#name) return;
    const button = make("button", { type: "button", textContent: `Remove ${name}`, onclick: () => this.#forget(name) });
    const choice = may ? [button] : forReaders(`priomon forget ${quoted(name)}`);
    this.actions.replaceChildren("Remove a machine that is gone for good. If its agent starts again, it rejoins. ", ...choice);
  }

  async #forget(name) {
    const trouble = await order(`v1/nodes/${segment(name)}`, {}, "DELETE");
    say(this.trouble, trouble);
    if (!trouble) this.removed();
  }
}
