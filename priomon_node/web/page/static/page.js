// The entry point of the page. It keeps the state of the cluster and passes it to the sections.
//
// The URL fragment holds the view: the open machine, or the table's order and search. So every view
// can be bookmarked.

import { setUpAdmin } from "./admin.js";
import { AlertingSection } from "./alerting.js";
import { Connection } from "./connection.js";
import { machineHash } from "./controls.js";
import { setText } from "./elements.js";
import { formatBytes, formatDuration, formatTags } from "./format.js";
import { MachineView } from "./machine.js";
import { MachineTable } from "./machines.js";
import { NoticeList, showIcon } from "./notices.js";
import { RemoveSection } from "./remove.js";
import { SilenceSection, subjectOf } from "./silence.js";
import { Timeline } from "./timeline.js";

const DEFAULT_OPTIONS = { sort: "worst", view: "rows", find: "", span: "3600" };
const MAX_MACHINES_WITHOUT_TOOLBAR = 5;
const MAX_FALLBACK_AGENTS = 8;
const STATE_LABELS = { alive: "Alive", suspect: "Not responding", dead: "Down", left: "Away" };

const $ = (id) => document.getElementById(id);
const viewParameters = () => new URLSearchParams(location.hash.slice(1));
const option = (name) => viewParameters().get(name) ?? DEFAULT_OPTIONS[name];
const hostOf = (address) => address.slice(0, address.lastIndexOf(":"));
const isDown = (node) => node.state === "dead" || node.state === "left";

const cluster = { nodes: new Map(), metrics: [], notices: [] };
let tableHash = ""; // the fragment of the last table view, to which the back link leads
let tablePosition = { focused: document.body, scroll: 0 };

const table = new MachineTable($("machines"));
const machineView = new MachineView($("one"));
const timeline = new Timeline($("day"));
const alerting = new AlertingSection($("alerting"));
const silence = new SilenceSection($("silence"));
const removal = new RemoveSection($("forget"), () => (location.hash = tableHash));
const noticeList = new NoticeList($("notices"), $("more"), (notice) => {
  silence.request(notice.node, subjectOf(notice));
  location.hash = machineHash(notice.node);
  render();
});

function metricsKey(metrics) {
  return metrics.map(({ name, unit, listed }) => `${name} ${unit} ${listed}`).join();
}

// Merge an update from /v1/live into `cluster`.
function onUpdate({ nodes, ...update }) {
  if (cluster.version && cluster.version !== update.version) location.reload(); // after an upgrade
  if (update.metrics) {
    cluster.nodes.clear(); // only a full snapshot has metrics
    // The table rebuilds its rows when it gets another array of metrics.
    if (metricsKey(update.metrics) === metricsKey(cluster.metrics)) delete update.metrics;
  }
  Object.assign(cluster, update);

  // Turn ages into times, so that they keep growing for nodes that are not sent again.
  const now = performance.now();
  const toTime = (secondsAgo) => (secondsAgo === null ? null : now - secondsAgo * 1000);
  for (const node of nodes) {
    node.sampledAt = toTime(node.age_seconds);
    node.stateChangedAt = toTime(node.state_seconds);
    cluster.nodes.set(node.name, node);
  }
  for (const notice of update.notices ?? []) notice.startedAt = now - notice.since_seconds * 1000;

  $("connection").hidden = true;
  document.body.classList.remove("lost");
  connection.fallbackOrigins = fallbackOrigins();
  render();
}

function onConnectionLost(seconds, reason) {
  const age = cluster.headline ? ` The values shown are ${formatDuration(seconds)} old.` : "";
  document.body.classList.add("lost");
  $("connection").hidden = false;
  setText($("connection"), `${reason}.${age}`);
}

function otherRunningNodes() {
  return [...cluster.nodes.values()].filter((node) => !node.self && !isDown(node));
}

// Return the origins of agents that could take over the page. They are assumed to use the same HTTP
// port as this one. Machines behind a different NAT router are left out.
function fallbackOrigins() {
  const own = cluster.nodes.get(cluster.self);
  return otherRunningNodes()
    .filter(({ behind }) => !behind || behind === own.behind)
    .slice(0, MAX_FALLBACK_AGENTS)
    .map(({ address }) => `${location.protocol}//${hostOf(address)}:${cluster.port}`);
}

function render() {
  // A cluster of one has no table: its only machine is always open.
  const isAlone = cluster.nodes.size === 1;
  const selected = isAlone ? undefined : cluster.nodes.get(viewParameters().get("machine"));
  const opened = isAlone ? [...cluster.nodes.values()][0] : selected;

  document.title = selected ? `${cluster.headline} · ${selected.name}` : cluster.headline;
  showIcon($("icon"), cluster.notices);
  setText($("headline"), selected ? selected.name : cluster.headline);
  setText($("back"), cluster.headline);
  $("back").href = tableHash || "#";

  $("back").hidden = !selected;
  $("alone").hidden = !isAlone;
  $("tools").hidden = cluster.nodes.size <= MAX_MACHINES_WITHOUT_TOOLBAR && !tableHash;
  for (const id of ["lead", "one"]) $(id).hidden = !opened;
  for (const id of ["all", "exact"]) $(id).hidden = Boolean(opened);
  for (const id of ["alerting", "invite"]) $(id).hidden = Boolean(selected);

  const notices = cluster.notices.filter(({ node }) => !opened || node === opened.name);
  noticeList.show(notices);
  silence.show(opened?.name ?? "", notices);
  removal.show(opened && isDown(opened) ? opened.name : "");
  if (!selected) alerting.show();
  if (opened) {
    setText($("lead"), describeMachine(opened));
    machineView.show(opened, cluster, Number(option("span")));
  } else {
    machineView.close();
    if (cluster.has_history) timeline.show();
    table.show(cluster);
    setText($("found"), describeSearchResult());
  }
  renderFooter();
}

function describeSearchResult() {
  if (!table.search) return "";
  return table.matchCount ? `${table.matchCount} found` : "No name, address or tag matches";
}

function describeMachine(node) {
  const host = hostOf(node.address);
  const sentences = [];
  if (node.self) {
    sentences.push(`${node.name} at ${host} serves this page.`);
  } else if (node.state === "alive" || !node.state) {
    sentences.push(`${STATE_LABELS[node.state] ?? "Known"}, at ${host}.`);
  } else {
    let state = STATE_LABELS[node.state];
    if (node.stateChangedAt !== null) {
      state += ` for ${formatDuration((performance.now() - node.stateChangedAt) / 1000)}`;
    }
    sentences.push(`${state}, last seen at ${host}.`);
  }

  // The release is unknown if the machine has sent nothing since this agent started.
  const runs = isDown(node) ? "ran" : "runs";
  if (node.release) sentences.push(`It ${runs} PrioMon ${node.release}.`);
  else if (node.sampledAt !== null) sentences.push(`It ${runs} an older PrioMon.`);

  const tags = formatTags(node);
  if (tags.length) sentences.push(`Tags: ${tags.join(", ")}.`);
  return sentences.join(" ");
}

function renderFooter() {
  const { cost, data } = cluster;
  let served = `Served by ${cluster.self}.`;
  if (otherRunningNodes().length) served += " Every other machine serves the same page.";

  let usage =
    `This agent sends ${formatBytes(cost.sent_bytes_per_second)}/s, ` +
    `receives ${formatBytes(cost.received_bytes_per_second)}/s, ` +
    `and uses ${cost.cpu_percent.toFixed(1)}% of a core ` +
    `and ${formatBytes(cost.memory_bytes)} of memory.`;
  if (data.budget_bytes) {
    const spent = formatBytes(data.spent_bytes);
    usage += ` It has used ${spent} of its ${formatBytes(data.budget_bytes)} this month.`;
  }
  $("footer").hidden = false;
  setText($("served"), served);
  setText($("cost"), usage);
}

// Show the view that the URL fragment describes.
function applyHash() {
  for (const choice of document.querySelectorAll(".choice button")) {
    choice.ariaPressed = option(choice.name) === choice.value;
  }
  if (!viewParameters().has("machine")) {
    tableHash = location.hash;
    if ($("find").value !== option("find")) $("find").value = option("find");
    $("machines").classList.toggle("tiles", option("view") === "tiles");
    table.arrange(option("sort"), option("find"));
  }
  if (cluster.headline) render();
}

function setOption(name, value) {
  const parameters = viewParameters();
  if (value === DEFAULT_OPTIONS[name]) parameters.delete(name);
  else parameters.set(name, value);
  history.replaceState(null, "", `#${parameters}`);
  applyHash();
}

document.addEventListener("click", ({ target }) => {
  if (target.name in DEFAULT_OPTIONS && target.value) setOption(target.name, target.value);
});

$("find").addEventListener("input", ({ target }) => setOption("find", target.value.trim()));

addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  if (event.key === "/" && !$("all").hidden && !event.target.matches("input")) {
    event.preventDefault();
    $("find").focus();
  }
  if (event.key === "Escape" && viewParameters().has("machine")) location.hash = tableHash;
});

// Opening a machine starts at the top. Going back restores the table's focus and scroll position.
addEventListener("hashchange", () => {
  const opensMachine = viewParameters().has("machine");
  if (opensMachine && !$("all").hidden) {
    tablePosition = { focused: document.activeElement, scroll: scrollY };
  }
  applyHash();
  const { focused, scroll } = opensMachine ? { focused: $("headline"), scroll: 0 } : tablePosition;
  scrollTo(0, scroll);
  focused.focus({ preventScroll: true });
});

applyHash();
const connection = new Connection(onUpdate, onConnectionLost);
setUpAdmin($("invite"), $("session"));
