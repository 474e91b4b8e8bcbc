// One machine opened: the course of its metrics, what happened to it, its file systems, and who reached it last.

import { segment } from "./agent.js";
import { Card } from "./card.js";
import { load } from "./charts.js";
import { fill, make } from "./elements.js";
import { get } from "./orders.js";
import { duration, moment, percentage, usage } from "./words.js";

const AGAIN = 10000; // ms until all this is asked for again
const POINTS = 240;
const SPANS = { Hour: 3600, Day: 86400, Week: 604800, Month: 2592000 }; // seconds

// Return the file system that a metric measures, if any. The built-in metric "storage" follows the fullest one.
function measuredBy(name, filesystems) {
  if (name === "storage") return [...filesystems].sort((a, b) => b.percent - a.percent)[0];
  return filesystems.find(({ metric }) => metric === name);
}

// Why a machine counts as alive or down, in sentences; see why.py.
function reasons({ state, accusers = [], contacts = [], returns, answers }) {
  const ago = (seconds) => `${duration(seconds)} ago`;
  const by = (path) => (path === "direct" ? "It answered this machine" : `${path} reached it`);
  const lines = contacts.map(({ path, seconds_ago: seconds }) => `${by(path)} ${ago(seconds)}.`);
  if (answers) {
    lines.unshift("It answers, but PrioMon does not run there.");
  } else if (accusers.length) {
    const who = new Intl.ListFormat("en").format(accusers.map(({ name }) => name));
    const since = state === "alive" ? ", but it has answered since" : "";
    lines.unshift(`${who} could not reach it ${ago(accusers[0].seconds_ago)}${since}.`);
  }
  if (returns) lines.push(`It was down and came back ${returns} ${returns === 1 ? "time" : "times"} lately.`);
  return lines;
}

// Lines of text, each with a label and a bar if it has them.
function list(place, heading, lines) {
  place.hidden = lines.length === 0;
  const items = lines.map(({ label, text, percent }) => {
    const item = make("li", {}, ...(label ? [make("b", { textContent: label })] : []), text);
    if (percent !== undefined) {
      item.append(make("i", { className: "bar" }));
      fill(item.lastChild, [percent, percent, percent]);
    }
    return item;
  });
  place.replaceChildren(make("h2", { textContent: heading }), make("ul", {}, ...items));
}

export class Machine {
  #shown = ""; // the name, and the span of its history
  #asked = 0;
  #known = 0; // seconds of history that there are
  #cards = [];
  #filesystems = [];
  #past = new Set(); // the metrics that it has a history of

  constructor(place) {
    const button = ([textContent, value]) => make("button", { type: "button", textContent, value, name: "span" });
    this.spans = make("div", { className: "choice", role: "group", ariaLabel: "Time" }, ...Object.entries(SPANS).map(button));
    this.cards = make("div", { className: "cards" });
    [this.disks, this.events, this.why] = [0, 1, 2].map(() => make("section", { className: "card", hidden: true }));
    place.append(this.spans, this.cards, make("div", { className: "cards" }, this.disks, this.events, this.why));
  }

  close() {
    for (const card of this.#cards) card.close();
    this.#cards = [];
    this.#shown = "";
  }

  // Bring it up to date, with the last `span` seconds.
  show(node, { metrics, notices, has_history: past }, span) {
    const now = performance.now();
    if (this.#shown !== `${node.name} ${span}`) {
      this.close();
      this.#shown = `${node.name} ${span}`;
      this.#asked = -Infinity;
      this.#known = Infinity;
      this.#filesystems = [];
      this.#past = new Set();
      this.#cards = metrics.map((metric) => new Card(metric));
      this.cards.replaceChildren(...this.#cards.map(({ element }) => element));
      this.spans.hidden = !past;
      for (const part of [this.disks, this.events, this.why]) part.hidden = true;
    }
    const age = node.sampled === null ? "" : `${duration((now - node.sampled) / 1000)} ago`;
    const concerns = new Map(notices.filter((notice) => notice.node === node.name).map(({ metric, severity }) => [metric, severity]));
    this.#cards.forEach((card, index) => {
      card.element.hidden = node.values[index] === null && !this.#past.has(card.metric.name); // it never measured this
      card.show(node.values[index], age, concerns.get(card.metric.name) ?? "", measuredBy(card.metric.name, this.#filesystems));
    });
    if (now - this.#asked < AGAIN) return;
    this.#asked = now;
    this.#refresh(node, past, span);
  }

  async #refresh({ name }, past, span) {
    const [shown, path] = [this.#shown, segment(name)];
    const seconds = Math.ceil(Math.min(this.#known, span));
    const [history, why, details] = await Promise.all([
      past ? get(`v1/history/${path}?seconds=${seconds}&points=${POINTS}`) : null,
      get(`v1/why/${path}`),
      get(`v1/nodes/${path}`),
      past ? load() : null,
    ]);
    if (shown !== this.#shown) return; // something else was opened meanwhile
    const tell = (time, step) => moment(time, seconds, step);
    if (history) this.#draw(history, tell);
    const events = history?.events.map(({ unix_seconds: at, text }) => ({ label: tell(at), text })) ?? [];
    list(this.events, "What happened", events.reverse());
    list(this.why, "Who reached it", why ? reasons(why.why).map((text) => ({ text })) : []);
    this.#filesystems = details?.nodes.at(-1)?.filesystems ?? [];
    const disks = this.#filesystems.map((disk) => ({
      label: disk.path,
      text: `${usage(disk)} (${percentage(disk.percent)})`,
      percent: disk.percent,
    }));
    list(this.disks, "File systems", disks);
  }

  // Draw what is known: a young history gets all the room.
  #draw({ times, metrics }, tell) {
    this.#past = new Set(Object.keys(metrics));
    const begins = Object.values(metrics).map(({ mean }) => mean.findIndex((value) => value !== null));
    const first = Math.min(...begins.filter((index) => index >= 0));
    if (first === Infinity) return;
    const isYoung = this.#known === Infinity && first > times.length / 2;
    this.#known = Date.now() / 1000 - times[first] + (2 * AGAIN) / 1000;
    if (isYoung) this.#asked = -Infinity; // for more detail
    for (const card of this.#cards) {
      const { mean, low, high } = metrics[card.metric.name] ?? {};
      if (mean) card.draw(times.slice(first), { mean: mean.slice(first), low: low.slice(first), high: high.slice(first) }, tell);
    }
  }
}
