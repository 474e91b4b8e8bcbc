// The page of all machines. What is looked at is in its address: the machine that is open, or how the list is sorted and searched.

import { setUpAdmin } from "./admin.js";
import { Agent } from "./agent.js";
import { Alerting } from "./alerting.js";
import { Day } from "./day.js";
import { say } from "./elements.js";
import { Forget } from "./forget.js";
import { Machine } from "./machine.js";
import { Machines } from "./machines.js";
import { button } from "./orders.js";
import { Silence, subjectOf } from "./silence.js";
import { duration, moment, quantity, tagsOf } from "./words.js";

const $ = (id) => document.getElementById(id);
const ICONS = { // of the browser's tab, by the worst severity
  bad: '<circle cx="8" cy="8" r="5.5" fill="none" stroke="#d3405a" stroke-width="4"/>',
  warn: '<path d="M8 1l7 7-7 7-7-7z" fill="#d98300"/>',
  fine: '<circle cx="8" cy="8" r="5" fill="#8a97a5"/>',
};

const USUAL = { sort: "worst", view: "rows", find: "", span: "3600" }; // what is in the address only if it is something else
const NOT_ALERTS = ["agent", "slow_line"]; // notices that send no notifications, so there is nothing to silence
const FEW = 5; // machines, of which nobody has to search or sort any
const MOST_ELSEWHERE = 8; // other machines that are asked to go on with the page
const MOST_NOTICES = 8; // that are shown above the list, which has the others at its beginning

const cluster = { nodes: new Map(), metrics: [], notices: [] };
const machines = new Machines($("machines"));
const machine = new Machine($("one"));
const silence = new Silence($("silence"));
const forget = new Forget($("forget"), () => (location.hash = list));
const day = new Day($("day"));
const alerting = new Alerting($("alerting"));
let list = ""; // the address of the list that was seen last
let left = [document.body, 0]; // what had the focus there, and how far it was scrolled

const host = (address) => address.slice(0, address.lastIndexOf(":"));
const place = () => new URLSearchParams(location.hash.slice(1));
const chosen = (name) => place().get(name) ?? USUAL[name];

const names = (metrics) => metrics.map(({ name, unit, listed }) => `${name} ${unit} ${listed}`).join();

function take({ nodes, ...news }) {
  const now = performance.now();
  if ((cluster.version ?? news.version) !== news.version) location.reload(); // the agent was updated, and so was this page
  if (news.metrics) cluster.nodes.clear(); // these are the whole news
  if (news.metrics && names(news.metrics) === names(cluster.metrics)) delete news.metrics; // so that the rows stay
  Object.assign(cluster, news);
  for (const node of nodes) {
    node.sampled = node.age_seconds === null ? null : now - node.age_seconds * 1000;
    node.since = node.state_seconds === null ? null : now - node.state_seconds * 1000;
    cluster.nodes.set(node.name, node);
  }
  for (const notice of news.notices ?? []) notice.since = now - notice.since_seconds * 1000;
  $("connection").hidden = true;
  document.body.classList.remove("lost");
  document.body.dataset.elsewhere = elsewhere().join(" ");
  show();
}

// The other machines that run.
const others = () => [...cluster.nodes.values()].filter(({ self, state }) => !self && state !== "dead" && state !== "left");

// Where the page can go on if this agent dies. By convention all serve HTTP at the same port.
function elsewhere() {
  const own = cluster.nodes.get(cluster.self);
  const reached = others().filter(({ behind }) => !behind || behind === own.behind);
  return reached.slice(0, MOST_ELSEWHERE).map(({ address }) => `${location.protocol}//${host(address)}:${cluster.port}`);
}

function showIcon() {
  const worst = ["bad", "warn"].find((severity) => cluster.notices.some((notice) => notice.severity === severity)) ?? "fine";
  const drawing = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">${ICONS[worst]}</svg>`;
  const icon = `data:image/svg+xml,${encodeURIComponent(drawing)}`;
  if ($("icon").href !== icon) $("icon").href = icon;
}

function show() {
  const alone = cluster.nodes.size === 1;
  const opened = alone ? [...cluster.nodes.values()][0] : cluster.nodes.get(place().get("machine"));
  document.title = opened && !alone ? `${cluster.headline} · ${opened.name}` : cluster.headline;
  showIcon();
  say($("headline"), opened && !alone ? opened.name : cluster.headline);
  say($("back"), cluster.headline);
  $("back").hidden = !opened || alone;
  $("back").href = list || "#";
  $("lead").hidden = !opened;
  $("exact").hidden = Boolean(opened);
  $("all").hidden = Boolean(opened);
  $("tools").hidden = cluster.nodes.size <= FEW && !list;
  $("one").hidden = !opened;
  $("alone").hidden = !alone;
  const notices = cluster.notices.filter(({ node }) => !opened || node === opened.name);
  showNotices(notices);
  silence.show(opened?.name ?? "", notices);
  $("alerting").hidden = $("invite").hidden = Boolean(opened) && !alone;
  if (!$("alerting").hidden) alerting.show();
  forget.show(["dead", "left"].includes(opened?.state) ? opened.name : "");
  if (opened) {
    say($("lead"), lead(opened));
    machine.show(opened, cluster, Number(chosen("span")));
  } else {
    machine.close();
    if (cluster.has_history) day.show();
    machines.show(cluster);
    say($("found"), machines.find && (machines.found ? `${machines.found} found` : "No machine has this in its name, address or tags"));
  }
  showFooter();
}

function lead(node) {
  const { name, address, release, state, since, self } = node;
  const states = { alive: "Alive", suspect: "Does not answer", dead: "Down", left: "Away" };
  const lasting = state !== "alive" && since !== null ? ` for ${duration((performance.now() - since) / 1000)}` : "";
  const tags = tagsOf(node).length ? ` Its tags are ${tagsOf(node).join(", ")}.` : "";
  const verb = state === "dead" || state === "left" ? "ran" : "runs";
  let runs = ""; // the release is unknown if the machine has sent nothing since this agent started
  if (release) runs = ` It ${verb} PrioMon ${release}.`;
  else if (node.sampled !== null) runs = ` It ${verb} an older PrioMon.`;
  if (self) return `${name} at ${host(address)} serves this page.${runs}${tags}`;
  return `${states[state] ?? "Known"}${lasting}, ${state === "alive" || !state ? "at" : "was at"} ${host(address)}.${runs}${tags}`;
}

function showNotices(all) {
  const notices = all.slice(0, MOST_NOTICES);
  $("more").hidden = notices.length === all.length;
  say($("more"), `and ${all.length - notices.length} more`);
  const place = $("notices");
  const now = performance.now();
  while (place.children.length > notices.length) place.lastChild.remove();
  notices.forEach((notice, index) => {
    let line = place.children[index];
    if (!line) {
      place.append((line = document.createElement("li")));
      line.append(document.createElement("a"), document.createElement("span"), document.createElement("time"), button("Silence"));
    }
    const [text, more, time, silenceButton] = line.children;
    silenceButton.hidden = NOT_ALERTS.includes(notice.rule);
    say(silenceButton, notice.silenced ? "Silenced" : "Silence");
    silenceButton.onclick = () => {
      silence.request(notice.node, subjectOf(notice));
      location.hash = text.hash;
      show();
    };
    const [first, ...rest] = notice.text.replaceAll(" %", "\u00a0%").split(/(?<=[.]) /);
    line.className = notice.severity;
    text.href = `#${new URLSearchParams({ machine: notice.node })}`;
    say(text, first);
    say(more, rest.join(" "));
    say(time, `for ${duration((now - notice.since) / 1000)}`);
    const age = (now - notice.since) / 1000;
    time.title = `since ${moment(Date.now() / 1000 - age, age)}`;
  });
}

function showFooter() {
  const { cost, data } = cluster;
  const bytes = (value, unit) => quantity(value, { unit, scale: "log" });
  const [sent, received] = [cost.sent_bytes_per_second, cost.received_bytes_per_second].map((rate) => bytes(rate, "B/s"));
  const [core, memory] = [cost.cpu_percent.toFixed(1), bytes(cost.memory_bytes, "B")];
  const spent = data.budget_bytes ? ` It has used ${bytes(data.spent_bytes, "B")} of its ${bytes(data.budget_bytes, "B")} this month.` : "";
  $("footer").hidden = false;
  say($("served"), `Served by ${cluster.self}.${others().length ? " Every other machine shows the same." : ""}`);
  say($("cost"), `This agent sends ${sent}, receives ${received}, and uses ${core}% of a core and ${memory} of memory.${spent}`);
}

// Bring the page to where its address says.
function go() {
  for (const choice of document.querySelectorAll(".choice button")) choice.ariaPressed = chosen(choice.name) === choice.value;
  if (!place().has("machine")) {
    list = location.hash;
    if ($("find").value !== chosen("find")) $("find").value = chosen("find");
    $("machines").classList.toggle("tiles", chosen("view") === "tiles");
    machines.arrange(chosen("sort"), chosen("find"));
  }
  if (cluster.headline) show();
}

function choose({ name, value }) {
  const at = place();
  if (value === USUAL[name]) at.delete(name);
  else at.set(name, value);
  history.replaceState(null, "", `#${at}`);
  go();
}

document.addEventListener("click", ({ target }) => target.name in USUAL && target.value && choose(target));
$("find").addEventListener("input", ({ target }) => choose({ name: "find", value: target.value.trim() }));
addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.key === "/" && !$("all").hidden && !event.target.matches("input")) {
    event.preventDefault();
    $("find").focus();
  }
  if (event.key === "Escape" && place().has("machine")) location.hash = list;
});
addEventListener("hashchange", () => {
  const opens = place().has("machine");
  if (opens && !$("all").hidden) left = [document.activeElement, scrollY];
  go();
  const [focused, scroll] = opens ? [$("headline"), 0] : left;
  scrollTo(0, scroll);
  focused.focus({ preventScroll: true });
});

go();
const lost = (seconds, reason) => {
  document.body.classList.add("lost");
  $("connection").hidden = false;
  say($("connection"), `${reason}.${cluster.headline ? ` What you see is ${duration(seconds)} old.` : ""}`);
};
new Agent(take, lost);
setUpAdmin($("invite"), $("session"));
