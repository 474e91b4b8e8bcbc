// Drives the live page. It fetches the full state once, then applies about one update per second.

import { byId, setText } from "./dom.js";
import { MembershipMatrix } from "./membership.js";
import { showLatencies, showSamples } from "./priorities.js";
import { showResult } from "./result.js";
import { showStatus } from "./status.js";
import { NodeTable } from "./table.js";
import { TrafficChart } from "./traffic.js";
import { TreeView } from "./tree.js";

const RECONNECT_DELAY_MS = 3000;
const ANSWER_MS = 5000; // how long the answer to an action is shown
const WORKLOADS = {
  synthetic: "These values are synthetic, and not those of the machines.",
  trace: "These values replay a recording, and are not those of the machines.",
};

for (const [priority, colour] of Object.entries(JSON.parse(byId("run").dataset.colours)))
  document.documentElement.style.setProperty(`--${priority}`, colour);

const membership = new MembershipMatrix(byId("membership"));
const table = new NodeTable(byId("nodes"), act);
const traffic = new TrafficChart(byId("traffic-chart"));
const tree = new TreeView(byId("tree"));
let shownRun = null;
let source = null;
let lastEvent = null;
let retryTimer = null;
let answerTimer = null;

const identifyRun = ({ number, seed }) => `${number} ${seed}`;

function showFullState(state) {
  byId("empty").hidden = state.number > 0;
  byId("run").hidden = state.number === 0;
  shownRun = identifyRun(state);
  if (!state.number) return;
  traffic.set(state.points);
  table.reset();
  tree.reset();
  showUpdate(state);
}

function showUpdate(state) {
  showStatus(state);
  showResult(state);
  showLatencies(state);
  showSamples(state);
  membership.show(state.nodes);
  setText("stops", describeStops(state));
  tree.show(state);
  table.show(state);
  const hint =
    state.phase === "live"
      ? "Raise an alarm or crash a node. The simulation then gets the same events."
      : "The nodes exist only during a run; run again to use the buttons.";
  const measured = state.host_note ?? "The agents measure their machines or containers.";
  setText("hint", `${WORKLOADS[state.workload] ?? measured} ${hint}`);
}

function describeStops({ detector, stops, outages }) {
  if (detector === "none") return "Detection is off; set detection.detector=swim";
  const events = [...stops, ...outages].sort((a, b) => a.at_seconds - b.at_seconds);
  return events.at(-1)?.text ?? "No node has stopped so far";
}

async function act(action, node, index) {
  const { message, error } = await fetch("/act", {
    method: "POST",
    body: new URLSearchParams({ action, node }),
  })
    .then((answer) => answer.json())
    .catch(() => ({ error: "no connection to the orchestrator" }));
  if (action === "alarm" && !error) tree.expectAlarm(index);
  setText("answer", error ?? message);
  byId("answer").classList.toggle("bad", Boolean(error));
  clearTimeout(answerTimer);
  answerTimer = setTimeout(() => setText("answer", ""), ANSWER_MS);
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
    if (identifyRun(state) !== shownRun) refresh().catch(onLost);
    else {
      if (state.point) traffic.add(state.point);
      showUpdate(state);
    }
  });
}

// Browsers allow only six connections per server, so a hidden tab must release its connection.
document.addEventListener("visibilitychange", () => (document.hidden ? disconnect() : connect()));
if (!document.hidden) connect();
