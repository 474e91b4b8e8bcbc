// Drives the live page. It fetches the full state once, then applies about one update per second.

import { Charts } from "./charts.js";
import { NodeTable } from "./table.js";
import { Topology } from "./topology.js";
import { formatBytes, formatPercent, formatSeconds } from "./format.js";

const RECONNECT_DELAY_MS = 3000;
const SILENT_AFTER_SECONDS = 3;
const PHASES = {
  gathering: "Waiting for agents",
  live: "Running the scenario on real agents",
  simulated: "Simulating the same scenario",
  reporting: "Writing the plots and the report",
  complete: "Complete",
  interrupted: "Stopped",
  failed: "Failed",
};

const byId = (id) => document.getElementById(id);
let runNumber = null;
let source = null;
let lastEvent = null;
let retryTimer = null;
let views = null;

// Set text only if it differs, because screen readers announce every change.
function setText(id, text) {
  if (byId(id).textContent !== text) byId(id).textContent = text;
}

// Create the views only when there is a run, because hidden elements have no size to draw in.
function createViews() {
  views ??= {
    charts: new Charts(byId("coverage-chart"), byId("traffic-chart")),
    topology: new Topology(byId("topology"), byId("edges")),
    table: new NodeTable(byId("nodes")),
  };
}

function showFullState(state) {
  byId("empty").hidden = state.number > 0;
  byId("run").hidden = state.number === 0;
  runNumber = state.number;
  if (!runNumber) return;
  createViews();
  views.charts.set(state.points);
  views.topology.draw(state.picture);
  showUpdate(state);
}

function showUpdate(state) {
  const nodes = state.nodes.map((node) => ({
    ...node,
    silent: state.phase === "live" && (!node.live || node.unheard_seconds > SILENT_AFTER_SECONDS),
  }));
  document.title = `${state.scenario} · PrioMon`;
  setText("title", state.scenario);
  setText(
    "details",
    `${state.node_count} nodes, ${formatSeconds(state.duration_seconds)}, seed ${state.seed}`,
  );
  let verdict = "";
  if (state.inconclusive) verdict = `, but inconclusive: ${state.inconclusive}`;
  else if (state.inside != null)
    verdict = state.inside
      ? ": live and simulated agree"
      : ": live and simulated differ by more than the tolerance";
  setText("phase", state.problem ? `Failed: ${state.problem}` : PHASES[state.phase] + verdict);
  byId("phase").classList.toggle(
    "warning",
    state.phase === "failed" ||
      state.phase === "interrupted" ||
      state.inside === false ||
      Boolean(state.inconclusive),
  );
  byId("stop").hidden = !state.running;
  showBar(state);
  showLinks(state);
  setText("coverage", state.coverage == null ? "-" : formatPercent(state.coverage));
  setText("rate", state.point ? `${formatBytes(state.point[2])}/s` : "-");
  setText(
    "answering",
    nodes.length ? `${nodes.filter((node) => !node.silent).length} of ${nodes.length}` : "-",
  );
  views.topology.updateColours(nodes);
  views.table.show(nodes);
  showLog(state.log);
}

function showBar(state) {
  const bar = byId("bar");
  bar.hidden = !state.running;
  if (state.phase === "live" || state.phase === "simulated")
    bar.value = Math.min(state.t_seconds / state.duration_seconds, 1);
  else bar.removeAttribute("value");
  const hasEstimate = state.running && state.left_seconds != null;
  setText(
    "remaining",
    hasEstimate
      ? `${formatSeconds(state.t_seconds)} of ${formatSeconds(state.duration_seconds)}; about ${formatSeconds(state.left_seconds)} left in this phase`
      : "",
  );
}

function showLinks(state) {
  const links = byId("links");
  const folder = `/runs/${encodeURIComponent(state.folder)}`;
  const targets = [];
  if (state.phase === "complete")
    targets.push([folder, "Comparison"], [`${folder}/report.html`, "Report"]);
  if (!state.running) targets.push(["/start", "Start another run"]);
  const key = `${runNumber} ${targets.length}`;
  if (links.dataset.shown === key) return;
  links.dataset.shown = key;
  links.replaceChildren(
    ...targets.map(([href, text]) =>
      Object.assign(document.createElement("a"), { href, textContent: text }),
    ),
  );
}

function showLog(lines) {
  const log = byId("log");
  const last = lines.at(-1);
  const key = last ? `${runNumber} ${lines.length} ${last.unix_seconds}` : "";
  if (log.dataset.shown === key) return;
  log.dataset.shown = key;
  const isAtBottom = log.scrollTop + log.clientHeight >= log.scrollHeight - 4;
  log.replaceChildren(
    ...lines.map(({ unix_seconds: when, line }) => {
      const item = document.createElement("li");
      const time = document.createElement("time");
      time.textContent = new Date(when * 1000).toLocaleTimeString();
      item.append(time, line);
      return item;
    }),
  );
  if (isAtBottom) log.scrollTop = log.scrollHeight;
}

function showConnection(text, isLost) {
  setText("connection", text);
  byId("connection").classList.toggle("bad", isLost);
}

async function refresh() {
  const eventBefore = lastEvent;
  const answer = await fetch("/api/state", { headers: { accept: "application/json" } });
  if (answer.status === 401) location.assign("/login");
  if (!answer.ok) throw new Error((await answer.json()).error);
  const state = await answer.json();
  // The response may predate an event that arrived meanwhile, and no event follows a run's last.
  if (lastEvent !== eventBefore && lastEvent.phase !== state.phase) await refresh();
  else showFullState(state);
}

function disconnect() {
  source?.close();
  source = null;
  clearTimeout(retryTimer);
}

function connect() {
  disconnect();
  const stream = new EventSource("/api/events");
  source = stream;
  const onLost = () => {
    if (source !== stream) return;
    disconnect();
    showConnection("no connection to the orchestrator; retrying", true);
    retryTimer = setTimeout(connect, RECONNECT_DELAY_MS);
  };
  stream.onopen = () =>
    refresh()
      .then(() => showConnection("connected", false))
      .catch(onLost);
  stream.onerror = onLost;
  stream.addEventListener("state", (event) => {
    const state = JSON.parse(event.data);
    lastEvent = state;
    const needsFullState =
      state.number !== runNumber || (state.nodes.length > 0 && !views?.topology.graph);
    if (needsFullState) refresh().catch(onLost);
    else {
      if (state.point) views.charts.add(state.point);
      showUpdate(state);
    }
  });
}

// Browsers allow only six connections per server, so a hidden tab must release its connection.
document.addEventListener("visibilitychange", () => (document.hidden ? disconnect() : connect()));
if (!document.hidden) connect();
