// The entry point of the page. It keeps the state of the cluster and passes it to the sections.
//
// The URL fragment holds the view: the open machine or check, or the table's order and search. So
// every view can be bookmarked.

import { AddCheckSection } from "./addcheck.js";
import { setUpAdmin } from "./admin.js";
import { AlertingSection } from "./alerting.js";
import { CheckView, describeCheck } from "./check.js";
import { CheckTable, checkKey, checkTitle } from "./checks.js";
import { Connection } from "./connection.js";
import { checkHash } from "./controls.js";
import { setText } from "./elements.js";
import { formatBytes, formatDuration, formatTags } from "./format.js";
import { MachineView, SPAN_SECONDS } from "./machine.js";
import { MachineTable } from "./machines.js";
import { NoticeList, noticeHash, showIcon } from "./notices.js";
import { RemoveSection } from "./remove.js";
import { SilenceSection, subjectOf } from "./silence.js";
import { Timeline } from "./timeline.js";

const DEFAULT_OPTIONS = { sort: "worst", view: "rows", find: "", span: "3600" };
const MAX_MACHINES_WITHOUT_TOOLBAR = 5;
const MAX_FALLBACK_AGENTS = 8;
const STATE_LABELS = { alive: "Alive", suspect: "Not responding", dead: "Down", left: "Away" };

const $ = (id) => document.getElementById(id);
const viewParameters = () => new URLSearchParams(location.hash.slice(1));
const opensDetails = () => viewParameters().has("machine") || viewParameters().has("check");
const hostOf = (address) => address.slice(0, address.lastIndexOf(":"));
const isDown = (node) => node.state === "dead" || node.state === "left";

const cluster = { nodes: new Map(), checks: new Map(), metrics: [], notices: [] };
let tableHash = ""; // the fragment of the last table view, to which the back link leads
let showsDetails = opensDetails();
let tablePosition = { focused: document.body, scroll: 0 };

const table = new MachineTable($("machines"));
const machineView = new MachineView($("one"));
const checkTable = new CheckTable($("checks"));
const checkView = new CheckView($("check"), () => (location.hash = tableHash));
const timeline = new Timeline($("day"));
const alerting = new AlertingSection($("alerting"));
const silence = new SilenceSection($("silence"));
const removal = new RemoveSection($("forget"), () => (location.hash = tableHash));
const noticeList = new NoticeList($("notices"), $("more"), (notice) => {
  if (notice.check) silence.request(notice.check.name, "");
  else silence.request(notice.node, subjectOf(notice));
  location.hash = noticeHash(notice);
  render();
});
new AddCheckSection($("add-check"), (check) => {
  storeChecks([check], cluster.checks); // the next update may not have arrived yet
  location.hash = checkHash(check);
});

// Return an option from the URL fragment, or its default if it is missing or invalid.
function option(name) {
  const value = viewParameters().get(name);
  const isInvalid = name === "span" && !Object.values(SPAN_SECONDS).includes(Number(value));
  return value === null || isInvalid ? DEFAULT_OPTIONS[name] : value;
}

// Turn an age into a time, so that it keeps growing for entries that are not sent again.
function toTime(secondsAgo) {
  return secondsAgo === null ? null : performance.now() - secondsAgo * 1000;
}

// Store `checks` on top of `others`. The table sorts its rows again only when it gets another Map.
function storeChecks(checks, others) {
  cluster.checks = new Map(others);
  for (const check of checks) {
    check.stateChangedAt = toTime(check.since_seconds);
    cluster.checks.set(checkKey(check), check);
  }
}

function metricsKey(metrics) {
  return metrics.map(({ name, unit, listed }) => `${name} ${unit} ${listed}`).join();
}

// Merge an update from /v1/live into `cluster`.
function onUpdate({ nodes, checks, changed_checks: changedChecks, ...update }) {
  if (cluster.version && cluster.version !== update.version) location.reload(); // after an upgrade
  if (update.metrics) {
    cluster.nodes.clear(); // only a full snapshot has metrics
    // The table rebuilds its rows when it gets another array of metrics.
    if (metricsKey(update.metrics) === metricsKey(cluster.metrics)) delete update.metrics;
  }
  Object.assign(cluster, update);

  for (const node of nodes) {
    node.sampledAt = toTime(node.age_seconds);
    node.stateChangedAt = toTime(node.state_seconds);
    cluster.nodes.set(node.name, node);
  }
  for (const notice of update.notices ?? []) notice.startedAt = toTime(notice.since_seconds);
  if (checks) storeChecks(checks, []);
  if (changedChecks) storeChecks(changedChecks, cluster.checks);

  $("connection").hidden = true;
  document.body.classList.remove("lost");
  connection.fallbackOrigins = fallbackOrigins();
  render();
}

function onConnectionLost(seconds, reason) {
  const age = cluster.headline ? ` The values shown are ${formatDuration(seconds)} old.` : "";
  document.body.classList.add("lost");
  $("connection").hidden = false;
  setText($("connection-reason"), `${reason}.`);
  setText($("connection-age"), age); // outside the live region, because it changes every second
  renderTab();
}

// Set the tab's title and icon. They are all that the user sees of a tab in the background.
function renderTab(viewTitle) {
  const isLost = document.body.classList.contains("lost");
  const status = isLost ? "No connection · PrioMon" : cluster.headline;
  document.title = viewTitle && !isLost ? `${status} · ${viewTitle}` : status;
  showIcon($("icon"), isLost ? [{ severity: "bad" }] : cluster.notices);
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
  const parameters = viewParameters();
  const wantedCheck = { name: parameters.get("check"), node: parameters.get("node") };
  const check = cluster.checks.get(checkKey(wantedCheck));
  // A cluster of one has no table of machines: its only machine is open on the front page.
  const isAlone = cluster.nodes.size === 1;
  const selected = isAlone ? undefined : cluster.nodes.get(parameters.get("machine"));
  const missing = findMissing(parameters.get("machine"), wantedCheck);
  const opened = isAlone && !check && !missing ? [...cluster.nodes.values()][0] : selected;
  const title = check ? checkTitle(check) : (selected?.name ?? missing?.name);
  const isFrontPage = title === undefined;

  renderTab(title);
  setText($("headline"), title ?? cluster.headline);
  setText($("back"), cluster.headline);
  $("back").ariaLabel = `Back to the overview: ${cluster.headline}`;
  $("back").href = tableHash || "#";

  $("back").hidden = isFrontPage;
  $("alone").hidden = !(isFrontPage && isAlone);
  $("tools").hidden = cluster.nodes.size <= MAX_MACHINES_WITHOUT_TOOLBAR && !tableHash;
  $("lead").hidden = isFrontPage && !opened;
  $("one").hidden = !opened;
  $("check").hidden = !check;
  $("checks").hidden = !isFrontPage || cluster.checks.size === 0;
  for (const id of ["all", "exact"]) $(id).hidden = !isFrontPage || isAlone;
  for (const id of ["alerting", "invite", "add-check"]) $(id).hidden = !isFrontPage;

  renderNotices(check, opened, isFrontPage);
  if (missing) setText($("lead"), `There is no such ${missing.kind}. It may have been removed.`);
  removal.show(opened && isDown(opened) ? opened.name : "");
  if (isFrontPage) {
    alerting.show();
    renderChecks();
  }
  if (check) {
    setText($("lead"), describeCheck(check, noticesAbout(check).length > 0));
    checkView.show(check, cluster.has_history);
  } else {
    checkView.close();
  }
  if (opened) {
    setText($("lead"), describeMachine(opened));
    machineView.show(opened, cluster, Number(option("span")));
  } else {
    machineView.close();
  }
  if (!$("all").hidden) {
    if (cluster.has_history) timeline.show();
    table.show(cluster);
    setText($("found"), describeSearchResult());
  }
  renderFooter();
}

// Return the { kind, name } of the machine or check in the URL if the cluster does not have it.
function findMissing(machineName, check) {
  if (cluster.nodes.has(machineName) || cluster.checks.has(checkKey(check))) return null;
  if (check.name !== null) return { kind: "check", name: checkTitle(check) };
  return machineName === null ? null : { kind: "machine", name: machineName };
}

function noticesAbout(check) {
  const key = checkKey(check);
  return cluster.notices.filter((notice) => notice.check && checkKey(notice.check) === key);
}

// Show the notices and silences of the open check or machine. The front page has all notices.
function renderNotices(check, opened, isFrontPage) {
  if (check) {
    noticeList.show(noticesAbout(check));
    silence.show(check.name, []);
    return;
  }
  const notices = cluster.notices.filter(({ node }) => node === opened?.name);
  noticeList.show(isFrontPage ? cluster.notices : notices);
  silence.show(opened?.name ?? "", notices);
}

function renderChecks() {
  checkTable.show(cluster.checks);
  // The field is below the checks. Without any, it is at the end of the page, out of the way.
  const previous = cluster.checks.size ? $("checks") : $("alerting");
  if (previous.nextElementSibling !== $("add-check")) previous.after($("add-check"));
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
  if (!opensDetails()) {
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
  if (event.key === "Escape" && opensDetails()) location.hash = tableHash;
});

// Opening a machine or check starts at the top. Going back restores the focus and scroll position.
addEventListener("hashchange", () => {
  if (opensDetails() && !showsDetails) {
    tablePosition = { focused: document.activeElement, scroll: scrollY };
  }
  showsDetails = opensDetails();
  applyHash();
  const { focused, scroll } = showsDetails ? { focused: $("headline"), scroll: 0 } : tablePosition;
  scrollTo(0, scroll);
  focused.focus({ preventScroll: true });
});

applyHash();
const connection = new Connection(onUpdate, onConnectionLost);
setUpAdmin($("invite"), $("session"));
