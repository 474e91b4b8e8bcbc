// Silences of the machine that is open: list them, end them, and add one for the whole machine or for one subject, such as a disk.

import { make, say } from "./elements.js";
import { button, forReaders, get, order, quoted } from "./orders.js";
import { duration } from "./words.js";

const REFRESH_MS = 10000;
const DURATIONS = { "1 hour": 3600, "1 day": 86400, "1 week": 604800 }; // seconds

// Return a pattern that matches only this name.
const exactly = (name) => name.replace(/[[*?]/g, "[$&]");

// Return the name of a notice's subject, or "" if the notice is about the whole machine.
export const subjectOf = ({ subject }) => (subject && subject.kind !== "machine" ? subject.name : "");

function describe({ nodes, subject, rule, seconds, reason }) {
  const what = [rule, subject, nodes].filter(Boolean).join(" on ");
  const left = duration(Math.ceil(seconds / 60) * 60); // so that a day is still 24 h a second later
  return `${what} is silenced for ${left}${reason ? `: ${reason}` : ""}`;
}

export class Silence {
  #name = "";
  #subjects = [];
  #refreshed = 0;
  #drawn = ""; // the controls are redrawn only when they change, so that they keep the focus
  #requested = null; // [name, subject] of a Silence button that was pressed

  constructor(place) {
    this.place = place;
    this.summary = make("summary");
    this.list = make("div");
    this.subject = make("select", { name: "subject", ariaLabel: "What to silence", onchange: () => this.#refresh() });
    this.actions = make("p", { role: "group", ariaLabel: "Silence" });
    this.error = make("p", { role: "alert" });
    place.append(this.summary, this.list, make("p", {}, this.subject), this.actions, this.error);
  }

  // Open the controls with `subject` selected, the next time that the machine `name` is shown.
  request(name, subject) {
    this.#requested = [name, subject];
  }

  // Show the controls for the machine `name` and its `notices`, or hide them if the name is empty.
  show(name, notices) {
    if (name !== this.#name) {
      this.#name = name;
      this.#refreshed = -Infinity;
      this.place.hidden = true;
      this.place.open = false;
      this.subject.replaceChildren();
      say(this.error, "");
    }
    if (!name) return;
    this.#offerSubjects([...new Set(notices.map(subjectOf).filter(Boolean))]);
    if (this.#requested?.[0] === name) {
      this.subject.value = this.#requested[1];
      this.#requested = null;
      this.#refreshed = -Infinity;
      this.place.open = true;
    }
    if (performance.now() - this.#refreshed < REFRESH_MS) return;
    this.#refreshed = performance.now();
    this.#refresh();
  }

  #offerSubjects(subjects) {
    // The selected subject stays on offer, or a click meant for one disk could silence the whole machine.
    const selected = this.subject.value;
    if (selected && !subjects.includes(selected)) subjects.push(selected);
    if (this.subject.length && subjects.join("\n") === this.#subjects.join("\n")) return;
    this.#subjects = subjects;
    const options = subjects.map((subject) => new Option(`Only ${subject}`, subject));
    this.subject.replaceChildren(new Option(`All alerts of ${this.#name}`, ""), ...options);
    this.subject.value = selected;
    this.subject.parentNode.hidden = subjects.length === 0;
  }

  async #refresh() {
    const name = this.#name;
    const response = await get(`v1/silences?${new URLSearchParams({ node: name })}`);
    if (!response || name !== this.#name) return;
    const { silences, may_change: isAdmin } = response;
    say(this.summary, silences.length ? silences.map(describe).join("; ") : `Silence ${name}`);
    this.place.hidden = false;
    const keys = silences.map(({ nodes, subject, rule }) => ({ nodes, subject, rule }));
    const drawn = JSON.stringify([name, keys, isAdmin, this.subject.value]);
    if (drawn === this.#drawn) return;
    this.#drawn = drawn;
    this.list.replaceChildren(...(isAdmin ? keys.map((key) => this.#endButton(key, keys.length > 1)) : []));
    if (isAdmin) {
      const buttons = Object.entries(DURATIONS).map(([text, seconds]) => button(text, () => this.#add(seconds)));
      this.actions.replaceChildren(make("span", { textContent: "Silence for" }), ...buttons);
    } else {
      const subject = this.subject.value ? ` ${quoted(exactly(this.subject.value))}` : "";
      this.actions.replaceChildren(...forReaders(`priomon alerts silence ${quoted(exactly(name))}${subject} --for 1h`));
    }
  }

  #endButton(key, isOneOfSeveral) {
    const text = isOneOfSeveral ? `End silence of ${key.subject || key.rule || key.nodes}` : "End silence";
    return make("p", {}, button(text, () => this.#change({ ...key, seconds: 0 })));
  }

  #add(seconds) {
    this.#change({ nodes: exactly(this.#name), subject: exactly(this.subject.value), seconds });
  }

  async #change(silence) {
    const error = await order("v1/silences", silence);
    say(this.error, error);
    await this.#refresh();
    if (error) return;
    this.place.open = false;
    this.summary.focus(); // it states the result
  }
}
