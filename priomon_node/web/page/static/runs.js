// The last runs of a heartbeat's job. Admins can open the output of a failed run.

import { agentUrl, get, pathSegment } from "./api.js";
import { button } from "./controls.js";
import { make, setText } from "./elements.js";
import { formatDuration, formatTime } from "./format.js";
import { stateMark } from "./uptime.js";

const REFRESH_MS = 5000;
const RUNS_AT_FIRST = 10;
const STATES = { succeeded: "up", failed: "down", unfinished: "warning", running: "unknown" };

async function fetchOutput(path) {
  const response = await fetch(agentUrl(path)).catch(() => null);
  if (response?.status === 403) return "Log in as admin to see the output. It may contain secrets.";
  const result = await response?.json().catch(() => null);
  return result?.output?.join("\n") ?? `Cannot show the output: ${result?.error ?? "no response"}`;
}

function describeRun({ result, exit_code: code, machine }) {
  const outcome = code === null ? result : `${result} with exit code ${code}`;
  return machine ? `${outcome} on ${machine}` : outcome;
}

function runItem(run, path) {
  const seconds = run.duration_seconds;
  const item = make(
    "li",
    {},
    stateMark(STATES[run.result]),
    make("span", { className: "name" }, formatTime(run.started ?? run.ended, Infinity)),
    make("span", { className: "text" }, describeRun(run)),
    make("span", { className: "amount" }, seconds === null ? "" : formatDuration(seconds)),
  );
  if (run.has_output) {
    const output = make("pre");
    const details = make("details", {}, make("summary", {}, "Output"), output);
    details.ontoggle = async () => {
      if (details.open) setText(output, await fetchOutput(`${path}/${run.id}/output`));
    };
    item.append(details);
  }
  return item;
}

export class RunList {
  #path = "";
  #nextRefresh = 0;
  #showsAll = false;
  #runs = [];
  #items = new Map(); // kept between refreshes, so that an open output stays open

  constructor() {
    this.list = make("ul", { className: "entries" });
    this.more = button("Show all", () => {
      this.#showsAll = true;
      this.#draw();
    });
    this.element = make("section", { className: "card runs", hidden: true });
    this.element.append(make("h2", { textContent: "Runs" }), this.list, this.more);
  }

  close() {
    this.#path = "";
    this.#nextRefresh = 0;
    this.#showsAll = false;
    this.#runs = [];
    this.#draw();
  }

  async show(name) {
    const path = (this.#path = `v1/heartbeats/${pathSegment(name)}/runs`);
    if (performance.now() < this.#nextRefresh) return;
    this.#nextRefresh = performance.now() + REFRESH_MS;
    const response = await get(path);
    if (!response || path !== this.#path) return;
    this.#runs = response.runs;
    this.#draw();
  }

  #draw() {
    const runs = this.#showsAll ? this.#runs : this.#runs.slice(0, RUNS_AT_FIRST);
    const previous = this.#items;
    this.#items = new Map(
      runs.map((run) => {
        const key = `${run.id} ${run.result}`;
        return [key, previous.get(key) ?? runItem(run, this.#path)];
      }),
    );
    if ([...previous.keys()].join() !== [...this.#items.keys()].join()) {
      this.list.replaceChildren(...this.#items.values());
    }
    this.more.hidden = runs.length === this.#runs.length;
    this.element.hidden = runs.length === 0;
  }
}
