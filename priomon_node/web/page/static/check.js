// The view of one check or heartbeat: what each machine saw, its uptime, response time and events,
// and the controls that pause and remove it.

import { agentUrl, get, isAdmin, pathSegment, send } from "./api.js";
import { MetricCard, drawEvents } from "./card.js";
import { loadChartLibrary } from "./charts.js";
import { checkKey } from "./checks.js";
import {
  button,
  copyableCommand,
  machineLink,
  readOnlyAlternative,
  shellQuote,
} from "./controls.js";
import { make, setText } from "./elements.js";
import { formatDuration, formatExactDuration, formatResponseTime, formatTime } from "./format.js";
import { RunList } from "./runs.js";
import {
  DailyBars,
  STATES,
  UPTIME_PERIODS,
  describeState,
  describeUptimes,
  stateMark,
} from "./uptime.js";

const REFRESH_MS = 30000;
const HISTORY_SECONDS = 86400;
const CHART_POINTS = 240;
const PING_HELP = "Run this at the end of the job, if it succeeds:";
const RESPONSE_TIME = { name: "response_time", unit: "ms", bound: 1 };

// Describe a check in the line below its name. With `hasNotice`, a notice gives the reason.
export function describeCheck(check, hasNotice) {
  let state = STATES[check.state].label;
  if (check.stateChangedAt !== null) {
    state += ` for ${formatDuration((performance.now() - check.stateChangedAt) / 1000)}`;
  }
  if (check.reason && !hasNotice) state += `: ${check.reason.replace(/\.$/, "")}`;
  const sentences = [state];

  if (check.kind === "heartbeat") {
    sentences.push(`Schedule: ${check.target}`);
  } else if (check.target && check.every_seconds) {
    sentences.push(`Checks ${check.target} every ${formatExactDuration(check.every_seconds)}`);
  }
  if (check.certificate_expires !== null) {
    const seconds = check.certificate_expires - Date.now() / 1000;
    if (seconds > 0) sentences.push(`The certificate expires in ${formatDuration(seconds)}`);
  }
  return `${sentences.join(". ")}.`;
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
    this.pingCommand = make("p");
    this.error = make("p", { role: "alert" });
    this.element = make("div", { className: "actions" });
    this.element.append(this.controls, this.pingCommand, this.error);
  }

  async open(check) {
    this.show(check);
    this.controls.replaceChildren();
    setText(this.error, "");
    this.pingCommand.replaceChildren();
    this.#isAdmin = await isAdmin();
    this.#drawControls();
    if (this.#isAdmin && check.kind === "heartbeat") this.#drawPingCommand(check.name);
  }

  show(check) {
    const wasPaused = this.#check?.paused;
    this.#check = check;
    setText(this.pause, check.paused ? "Resume" : "Pause");
    // A read-only user sees the command that pauses or resumes the check.
    if (this.#isAdmin === false && check.paused !== wasPaused) this.#drawControls();
  }

  #drawControls() {
    const { name, node, paused } = this.#check;
    if (node) {
      setText(this.controls, `To change or remove this check, edit the settings of ${node}.`);
    } else if (this.#isAdmin) {
      this.controls.replaceChildren(this.pause, this.remove);
    } else {
      const command = `priomon check ${paused ? "resume" : "pause"} ${shellQuote(name)}`;
      this.controls.replaceChildren(...readOnlyAlternative(command));
    }
  }

  async #drawPingCommand(name) {
    const response = await get("v1/heartbeats");
    const path = response?.heartbeats.find((heartbeat) => heartbeat.name === name)?.ping_path;
    if (!path || name !== this.#check.name) return;
    const command = `curl -fsS -m 10 --retry 5 -o /dev/null ${shellQuote(agentUrl(path.slice(1)))}`;
    this.pingCommand.replaceChildren(PING_HELP, ...copyableCommand(command));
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
    const path = `v1/checks/${pathSegment(this.#check.name)}${suffix}`;
    const { error } = await send(path, body, method);
    setText(this.error, error ?? "");
    return !error;
  }
}

// Return the index of the first response time in a history, or -1 if it has none.
function firstResponseIndex({ metrics }) {
  return metrics[RESPONSE_TIME.name]?.mean.findIndex((value) => value !== null) ?? -1;
}

// The response time and the events of a shared check or heartbeat in the last 24 hours.
class CheckHistory {
  #name = "";
  #nextRefresh = 0;
  #chartCard = null;

  constructor() {
    this.eventCard = make("section", { className: "card", hidden: true });
    this.element = make("div", { className: "cards" }, this.eventCard);
  }

  close() {
    this.#name = "";
    this.#nextRefresh = 0;
    this.#chartCard?.close();
    this.#chartCard?.element.remove();
    this.#chartCard = null;
    this.eventCard.hidden = true;
  }

  show({ name, response_seconds: seconds }) {
    this.#name = name;
    this.#chartCard?.show(seconds === null ? null : [seconds * 1000, null, null], "", "");
    if (performance.now() < this.#nextRefresh) return;
    this.#nextRefresh = performance.now() + REFRESH_MS;
    this.#refresh(name);
  }

  async #refresh(name) {
    const fetchHistory = (seconds) =>
      get(`v1/checks/${pathSegment(name)}/history?seconds=${seconds}&points=${CHART_POINTS}`);
    const [day] = await Promise.all([fetchHistory(HISTORY_SECONDS), loadChartLibrary()]);
    if (!day) return;
    // A new check has few points in a day, so fetch the time since its first one in more detail.
    let history = day;
    const emptyShare = firstResponseIndex(day) / day.times.length;
    if (emptyShare > 0.5) {
      history = (await fetchHistory(Math.ceil((1 - emptyShare) * HISTORY_SECONDS))) ?? day;
    }
    if (name !== this.#name) return;

    const timeLabel = (time, step) => formatTime(time, HISTORY_SECONDS, step);
    drawEvents(this.eventCard, day.events, timeLabel);
    const first = firstResponseIndex(history);
    if (first < 0) return;
    if (!this.#chartCard) {
      this.#chartCard = new MetricCard(RESPONSE_TIME);
      this.element.prepend(this.#chartCard.element);
    }
    const series = history.metrics[RESPONSE_TIME.name];
    this.#chartCard.drawHistory(history.times, series, first, timeLabel);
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
    this.bases = UPTIME_PERIODS.map(() => make("small"));
    const periods = UPTIME_PERIODS.map(({ label }, index) =>
      make("div", {}, make("dt", {}, label, this.bases[index]), this.uptimes[index]),
    );
    this.bars = new DailyBars();
    const axisLabels = ["30 days ago", "today"].map((text) => make("span", {}, text));
    const uptimeCard = make(
      "section",
      { className: "card" },
      make("h2", { textContent: "Uptime" }),
      make("dl", { className: "periods" }, ...periods),
      this.bars.element,
      make("p", { className: "axis", ariaHidden: "true" }, ...axisLabels),
    );

    this.actions = new CheckActions(onRemoved);
    this.runs = new RunList();
    const cards = make("div", { className: "cards" }, this.resultCard, uptimeCard);
    this.history = new CheckHistory();
    element.append(cards, this.runs.element, this.history.element, this.actions.element);
  }

  close() {
    this.#check = null;
    this.history.close();
    this.runs.close();
  }

  show(check, hasHistory) {
    const isSameCheck = this.#check !== null && checkKey(this.#check) === checkKey(check);
    if (!isSameCheck) this.close();
    if (hasHistory && !check.node) this.history.show(check);
    if (check.kind === "heartbeat") this.runs.show(check.name);

    if (check === this.#check) return; // the agent sends a check only when it has changed
    this.#check = check;
    if (isSameCheck) this.actions.show(check);
    else this.actions.open(check);

    this.resultCard.hidden = check.results.length === 0;
    const results = JSON.stringify(check.results);
    if (results !== this.#drawnResults) {
      this.#drawnResults = results;
      this.results.replaceChildren(...check.results.map(resultItem));
    }

    describeUptimes(check).forEach(({ figure, basis }, index) => {
      setText(this.uptimes[index], figure);
      setText(this.bases[index], basis);
    });
    this.bars.show(check.days);
  }
}
