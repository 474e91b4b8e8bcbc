// The view of one check or heartbeat: what each machine saw, its uptime, and the controls that
// pause and remove it.

import { isAdmin, pathSegment, send } from "./api.js";
import { checkKey } from "./checks.js";
import { button, machineLink, readOnlyAlternative, shellQuote } from "./controls.js";
import { make, setText } from "./elements.js";
import { formatDuration, formatResponseTime, formatUptime } from "./format.js";
import { DailyBars, STATES, UPTIME_PERIODS, describeState, stateMark } from "./uptime.js";

// Describe a check in the line below its name.
export function describeCheck(check) {
  let state = STATES[check.state].label;
  if (check.stateChangedAt !== null) {
    state += ` for ${formatDuration((performance.now() - check.stateChangedAt) / 1000)}`;
  }
  if (check.reason) state += `: ${check.reason.replace(/\.$/, "")}`;
  if (check.kind === "heartbeat") return `${state}. Heartbeat, expected ${check.target}.`;
  const interval = formatDuration(check.every_seconds);
  return `${state}. Checks ${check.target} every ${interval}.`;
}

function resultItem(result) {
  const source = make("span", { className: "name" }, machineLink(result.node));
  if (result.location) source.append(make("small", { textContent: result.location }));
  const time = result.response_seconds === null ? "" : formatResponseTime(result.response_seconds);
  return make(
    "li",
    {},
    stateMark(result.state),
    source,
    make("span", { className: "text", textContent: describeState(result) }),
    make("span", { className: "amount", textContent: time }),
  );
}

class CheckActions {
  #check = null;
  #isAdmin = null;

  constructor(onRemoved) {
    this.onRemoved = onRemoved;
    this.pause = button("", () => this.#change("/pause", { paused: !this.#check.paused }));
    this.remove = button("Remove", () => this.#askToConfirm());
    this.controls = make("p", { role: "group", ariaLabel: "Change this check" });
    this.error = make("p", { role: "alert" });
    this.element = make("div", { className: "actions" }, this.controls, this.error);
  }

  async open(check) {
    this.show(check);
    this.controls.replaceChildren();
    setText(this.error, "");
    this.#isAdmin = await isAdmin();
    this.#drawControls();
  }

  show(check) {
    this.#check = check;
    setText(this.pause, check.paused ? "Resume" : "Pause");
  }

  #drawControls() {
    const { name, node, kind } = this.#check;
    if (node) {
      this.controls.replaceChildren(`To change or remove this check, edit the settings of ${node}.`);
    } else if (this.#isAdmin) {
      this.controls.replaceChildren(this.pause, this.remove);
    } else {
      const command = `priomon ${kind === "heartbeat" ? kind : "check"} pause ${shellQuote(name)}`;
      this.controls.replaceChildren("Pause or remove it:", ...readOnlyAlternative(command));
    }
  }

  #askToConfirm() {
    const confirm = button(`Remove ${this.#check.name}`, async () => {
      if (await this.#change("", {}, "DELETE")) this.onRemoved();
    });
    const cancel = button("Cancel", () => {
      this.#drawControls();
      this.remove.focus();
    });
    this.controls.replaceChildren("This removes it from all machines.", confirm, cancel);
    cancel.focus();
  }

  // Send a change, show any error, and return whether the change succeeded.
  async #change(suffix, body, method = "POST") {
    const { error } = await send(`v1/checks/${pathSegment(this.#check.name)}${suffix}`, body, method);
    setText(this.error, error ?? "");
    return !error;
  }
}

export class CheckView {
  #check = null;
  #drawnResults = ""; // the list is redrawn only when this changes, so its links keep the focus

  constructor(element, onRemoved) {
    this.results = make("ul", { className: "entries" });
    this.resultCard = make("section", { className: "card" });
    this.resultCard.append(make("h2", { textContent: "What each machine saw" }), this.results);

    this.uptimes = UPTIME_PERIODS.map(() => make("dd"));
    const periods = UPTIME_PERIODS.map(({ label }, index) =>
      make("div", {}, make("dt", { textContent: label }), this.uptimes[index]),
    );
    this.bars = new DailyBars();
    const uptimeCard = make(
      "section",
      { className: "card" },
      make("h2", { textContent: "Uptime" }),
      make("dl", { className: "periods" }, ...periods),
      this.bars.element,
      make("p", { className: "axis", ariaHidden: "true" }, make("span", {}, "30 days ago"), "today"),
    );

    this.actions = new CheckActions(onRemoved);
    const cards = make("div", { className: "cards" }, this.resultCard, uptimeCard);
    element.append(cards, this.actions.element);
  }

  close() {
    this.#check = null;
  }

  show(check) {
    if (check === this.#check) return; // the agent sends a check only when it has changed
    const isSameCheck = this.#check !== null && checkKey(this.#check) === checkKey(check);
    this.#check = check;
    if (isSameCheck) this.actions.show(check);
    else this.actions.open(check);

    this.resultCard.hidden = check.results.length === 0;
    const results = JSON.stringify(check.results);
    if (results !== this.#drawnResults) this.results.replaceChildren(...check.results.map(resultItem));
    this.#drawnResults = results;

    UPTIME_PERIODS.forEach(({ key }, index) => {
      setText(this.uptimes[index], formatUptime(check.uptime[key]));
    });
    this.bars.show(check.days);
  }
}
