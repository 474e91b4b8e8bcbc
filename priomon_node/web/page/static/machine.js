// The view of one machine: its health and facts, its metrics with their history, its busiest
// processes, its containers, its file systems, its events, and the last contacts with it.

import { get, pathSegment } from "./api.js";
import { BusiestCard } from "./busiest.js";
import { MetricCard, drawEvents, drawList } from "./card.js";
import { loadChartLibrary } from "./charts.js";
import { ContainerCard } from "./containers.js";
import { make } from "./elements.js";
import { formatBytes, formatDuration, formatPercent, formatTime, formatUsage } from "./format.js";
import { HealthCard } from "./health.js";
import { metricSeverities } from "./notices.js";

const REFRESH_MS = 10000;
const CAPACITY_DIGITS = 3; // as in the list of facts
const CHART_POINTS = 240;
export const SPAN_SECONDS = { Hour: 3600, Day: 86400, Week: 604800, Month: 2592000 };

// Return the file system that a metric measures, if any. "storage" follows the fullest one.
function filesystemOf(metricName, filesystems) {
  if (metricName === "storage") return [...filesystems].sort((a, b) => b.percent - a.percent)[0];
  return filesystems.find(({ metric }) => metric === metricName);
}

// Return what 100% of a metric stands for on this machine, or "" if that is unknown.
function capacityOf(metricName, facts) {
  const { cores, memory_bytes: memory } = facts ?? {};
  if (metricName === "cpu" && cores) return cores === 1 ? "1 core" : `${cores} cores`;
  if (metricName === "memory" && memory) return formatBytes(memory, "B", CAPACITY_DIGITS);
  return "";
}

// Turn a response of /v1/why into sentences that explain the machine's state.
function explainState({ state, accusers = [], contacts = [], returns, answers }) {
  const ago = (seconds) => `${formatDuration(seconds)} ago`;
  const lines = [];
  if (answers) {
    lines.push("The machine responds, but PrioMon is not running on it.");
  } else if (accusers.length) {
    const names = new Intl.ListFormat("en").format(accusers.map(({ name }) => name));
    const recovery = state === "alive" ? ", but it has responded since" : "";
    lines.push(`${names} could not reach it ${ago(accusers[0].seconds_ago)}${recovery}.`);
  }
  for (const { path, seconds_ago: seconds } of contacts) {
    lines.push(`${path === "direct" ? "This machine" : path} reached it ${ago(seconds)}.`);
  }
  if (returns) {
    const times = returns === 1 ? "once" : `${returns} times`;
    lines.push(`It recently went down and came back ${times}.`);
  }
  return lines;
}

export class MachineView {
  #name = "";
  #key = ""; // the machine's name and the time span
  #lastRefresh = 0;
  #historyStart = -Infinity; // of the oldest value, in ms on the browser's clock, once it is known
  #metrics = []; // in the order of the cards and of a node's values
  #cards = [];
  #filesystems = [];
  #facts = null;
  #metricsWithHistory = new Set();

  constructor(element) {
    this.element = element;
    this.spanButtons = make("div", { className: "choice", role: "group", ariaLabel: "Time" });
    for (const [textContent, value] of Object.entries(SPAN_SECONDS)) {
      this.spanButtons.append(make("button", { type: "button", name: "span", textContent, value }));
    }
    const listCard = () => make("section", { className: "card", hidden: true });
    this.healthCard = new HealthCard(() => (this.#lastRefresh = -Infinity));
    this.factCard = Object.assign(listCard(), { id: "facts" });
    this.busiestCard = new BusiestCard();
    this.containerCard = new ContainerCard();
    this.filesystemCard = listCard();
    this.eventCard = listCard();
    this.contactCard = listCard();
    this.metricCards = make("div", { id: "metrics", className: "cards" });
    this.listCards = make("div", { className: "cards" });
    this.listCards.append(this.containerCard.element);
    this.listCards.append(this.filesystemCard, this.eventCard, this.contactCard);
    const topCards = make("div", { className: "cards" }, this.healthCard.element, this.factCard);
    element.append(topCards, this.spanButtons, this.metricCards, this.listCards);
  }

  close() {
    for (const card of this.#cards) card.close();
    this.#cards = [];
    this.#key = "";
  }

  // Show `node`, with the last `span` seconds of its history.
  show(node, { metrics, notices, has_history: hasHistory }, span) {
    const key = `${node.name} ${span}`;
    if (key !== this.#key || metrics !== this.#metrics) this.#open(key, metrics, hasHistory);
    if (node.name !== this.#name) {
      // Hide the previous machine's cards until they are filled again.
      this.#name = node.name;
      this.containerCard.close();
      for (const card of this.element.querySelectorAll(".card")) card.hidden = true;
    }

    const now = performance.now();
    const age = node.sampledAt === null ? "" : `${formatDuration((now - node.sampledAt) / 1000)} ago`;
    const severities = metricSeverities(notices);
    this.#cards.forEach((card, index) => {
      const { name } = card.metric;
      const reading = node.values[index];
      card.element.hidden = reading === null && !this.#metricsWithHistory.has(name);
      const filesystem = filesystemOf(name, this.#filesystems);
      const capacity = capacityOf(name, this.#facts);
      const severity = severities.get(`${name} ${node.name}`) ?? "";
      card.show(reading, age, severity, filesystem, capacity);
    });

    if (now - this.#lastRefresh < REFRESH_MS) return;
    this.#lastRefresh = now;
    this.#refresh(node.name, hasHistory, span);
    this.busiestCard.refresh(node.name);
  }

  #open(key, metrics, hasHistory) {
    this.close();
    this.#key = key;
    this.#lastRefresh = -Infinity;
    this.#historyStart = -Infinity;
    this.#metrics = metrics;
    this.#filesystems = [];
    this.#facts = null;
    this.#metricsWithHistory = new Set();
    this.#cards = metrics.map((metric) => new MetricCard(metric));
    this.metricCards.replaceChildren(...this.#cards.map(({ element }) => element));
    const memoryCard = this.#cards.find(({ metric }) => metric.name === "memory");
    memoryCard?.element.after(this.busiestCard.element);
    this.spanButtons.hidden = !hasHistory;
  }

  async #refresh(name, hasHistory, span) {
    const key = this.#key;
    const segment = pathSegment(name);
    const historySeconds = (Date.now() - this.#historyStart) / 1000;
    const seconds = Math.ceil(historySeconds > 0 ? Math.min(historySeconds, span) : span);
    const [history, why, details] = await Promise.all([
      hasHistory ? get(`v1/history/${segment}?seconds=${seconds}&points=${CHART_POINTS}`) : null,
      get(`v1/why/${segment}`),
      get(`v1/nodes/${segment}`),
      hasHistory ? loadChartLibrary() : null,
    ]);
    if (key !== this.#key) return; // the user has opened something else meanwhile

    const timeLabel = (time, step) => formatTime(time, seconds, step);
    if (history) this.#drawCharts(history, timeLabel);

    drawEvents(this.eventCard, history?.events ?? [], timeLabel);

    const explanation = why ? explainState(why.why) : [];
    drawList(this.contactCard, "Last contact", explanation.map((text) => ({ text })));

    if (!details) return;
    const node = details.nodes.at(-1);
    this.#drawDetails(node);
    if (node.health?.containers) this.containerCard.refresh(name, span);
    else this.containerCard.close();
  }

  #drawDetails({ name, health, facts, filesystems: mounted }) {
    this.healthCard.show(name, health);
    this.#facts = facts;
    drawList(this.factCard, "About this machine", facts?.rows ?? []);

    this.#filesystems = mounted;
    const filesystems = this.#filesystems.map((filesystem) => ({
      label: filesystem.path,
      text: `${formatUsage(filesystem)} (${formatPercent(filesystem.percent)})`,
      percent: filesystem.percent,
    }));
    drawList(this.filesystemCard, "File systems", filesystems);
  }

  // Draw the charts from the first value on, so that a short history fills their width.
  #drawCharts({ times, metrics }, timeLabel) {
    this.#metricsWithHistory = new Set(Object.keys(metrics));
    const starts = Object.values(metrics).map(({ mean }) => mean.findIndex((value) => value !== null));
    const first = Math.min(...starts.filter((index) => index >= 0));
    if (first === Infinity) return;

    // If most of the first response was empty, fetch the shorter span at once for more detail.
    if (this.#historyStart === -Infinity && first > times.length / 2) this.#lastRefresh = -Infinity;
    // Use only differences between the agent's times, because its clock may differ from the
    // browser's. One step at each end covers the values before the first and after the last time.
    const step = times.length > 1 ? times[1] - times[0] : 0;
    const historySeconds = times.at(-1) - times[first] + 2 * step;
    this.#historyStart = Date.now() - historySeconds * 1000 - REFRESH_MS;

    for (const card of this.#cards) {
      const history = metrics[card.metric.name];
      if (history) card.drawHistory(times, history, first, timeLabel);
    }
  }
}
