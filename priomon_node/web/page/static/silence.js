// The silences of the open machine or check. Admins can end them, or add one for all of its alerts
// or for one subject, such as a file system.

import { get, send } from "./api.js";
import { button, readOnlyAlternative, shellQuote } from "./controls.js";
import { make, setText } from "./elements.js";
import { formatDuration } from "./format.js";

const REFRESH_MS = 10000;
const DURATION_SECONDS = { "1 hour": 3600, "1 day": 86400, "1 week": 604800 };

// Return a glob pattern that matches only this name.
const escapeGlob = (name) => name.replace(/[[*?]/g, "[$&]");

// Return the name of a notice's subject, or "" if the notice is about the whole machine.
export function subjectOf({ subject }) {
  return subject && subject.kind !== "machine" ? subject.name : "";
}

function describeSilence({ nodes, subject, rule, seconds, reason }) {
  const scope = [rule, subject, nodes].filter(Boolean).join(" on ");
  const remaining = formatDuration(Math.ceil(seconds / 60) * 60); // a new day's silence shows 24 h
  const text = `${scope} is silenced for ${remaining}`;
  return reason ? `${text}: ${reason}` : text;
}

export class SilenceSection {
  #name = "";
  #subjects = [];
  #lastRefresh = 0;
  #drawnState = ""; // the controls are redrawn only when this changes, so they keep the focus
  #requested = null; // { name, subject } of a Silence button that was pressed

  constructor(element) {
    this.element = element;
    this.summary = make("summary");
    this.endButtons = make("div");
    this.subject = make("select", { name: "subject", ariaLabel: "What to silence" });
    this.subject.onchange = () => this.#refresh();
    this.actions = make("p", { role: "group", ariaLabel: "Silence" });
    this.error = make("p", { role: "alert" });
    const subjectLine = make("p", {}, this.subject);
    element.append(this.summary, this.endButtons, subjectLine, this.actions, this.error);
  }

  // Open the controls with `subject` selected, the next time that the machine `name` is shown.
  request(name, subject) {
    this.#requested = { name, subject };
  }

  // Show the controls for the machine `name` and its `notices`, or hide them if the name is empty.
  show(name, notices) {
    if (name !== this.#name) {
      this.#name = name;
      this.#lastRefresh = -Infinity;
      this.element.hidden = true;
      this.element.open = false;
      this.subject.replaceChildren();
      setText(this.error, "");
    }
    if (!name) return;
    this.#offerSubjects([...new Set(notices.map(subjectOf).filter(Boolean))]);
    if (this.#requested?.name === name) {
      this.subject.value = this.#requested.subject;
      this.#requested = null;
      this.#lastRefresh = -Infinity;
      this.element.open = true;
    }
    if (performance.now() - this.#lastRefresh < REFRESH_MS) return;
    this.#lastRefresh = performance.now();
    this.#refresh();
  }

  #offerSubjects(subjects) {
    // Keep the selected subject, or a click meant for one disk could silence the whole machine.
    const selected = this.subject.value;
    if (selected && !subjects.includes(selected)) subjects.push(selected);
    if (this.subject.length && subjects.join("\n") === this.#subjects.join("\n")) return;
    this.#subjects = subjects;
    const options = subjects.map((subject) => new Option(`Only ${subject}`, subject));
    this.subject.replaceChildren(new Option(`All alerts on ${this.#name}`, ""), ...options);
    this.subject.value = selected;
    this.subject.parentNode.hidden = subjects.length === 0;
  }

  async #refresh() {
    const name = this.#name;
    const response = await get(`v1/silences?${new URLSearchParams({ node: name })}`);
    if (!response || name !== this.#name) return;
    const { silences, may_change: isAdmin } = response;
    setText(this.summary, silences.map(describeSilence).join("; ") || `Silence ${name}`);
    this.element.hidden = false;

    const scopes = silences.map(({ nodes, subject, rule }) => ({ nodes, subject, rule }));
    const state = JSON.stringify([name, scopes, isAdmin, this.subject.value]);
    if (state === this.#drawnState) return;
    this.#drawnState = state;
    if (isAdmin) this.#drawButtons(scopes);
    else this.#drawCommand();
  }

  #drawButtons(scopes) {
    this.endButtons.replaceChildren();
    for (const scope of scopes) {
      let label = "End silence";
      if (scopes.length > 1) label += ` of ${scope.subject || scope.rule || scope.nodes}`;
      const end = () => this.#change({ ...scope, seconds: 0 });
      this.endButtons.append(make("p", {}, button(label, end)));
    }
    this.actions.replaceChildren(make("span", { textContent: "Silence for" }));
    for (const [label, seconds] of Object.entries(DURATION_SECONDS)) {
      this.actions.append(button(label, () => this.#add(seconds)));
    }
  }

  #drawCommand() {
    const names = [this.#name, this.subject.value].filter(Boolean);
    const patterns = names.map((name) => shellQuote(escapeGlob(name))).join(" ");
    this.endButtons.replaceChildren();
    this.actions.replaceChildren(...readOnlyAlternative(`priomon alerts silence ${patterns} --for 1h`));
  }

  #add(seconds) {
    const nodes = escapeGlob(this.#name);
    this.#change({ nodes, subject: escapeGlob(this.subject.value), seconds });
  }

  async #change(silence) {
    const { error } = await send("v1/silences", silence);
    setText(this.error, error ?? "");
    await this.#refresh();
    if (error) return;
    this.element.open = false;
    this.summary.focus(); // it states the result
  }
}
