// Draws the gossip tree with the replay's `Stage`, and plays recent alarms on it in slow motion.

import { byId, create, onRestyle, setText } from "./dom.js";
import { formatLatency, orderByName } from "./format.js";
import { findNeighbours, placeNodes } from "./layout.js";
import { formatCount, formatValue, reducedMotion, Stage, UNKNOWN } from "./replay.js";

const STYLE = { maxNodeRadius: 16, edgeWidth: 3, bend: 0, trailOpacity: 0.9 };
const ROW_RADII_PX = 280; // leaves room for half of the nodes in one row
const SPREAD_SECONDS = 2; // on the screen, however long the alarm really took
const SCENE_SECONDS = 5; // an alarm is shown for at least this long
const GLOW_SECONDS = 1;
const SETTLE_SECONDS = 3; // after this long, an alarm is shown even if some nodes lack it
const MIN_NUMBERED_RADIUS_PX = 10;
const MAX_LABELLED_NODES = 16;
const RING_PX = 3;
const LABEL_GAP_PX = 13; // from the edge of a node to the middle of its label

const screenSeconds = () => performance.now() / 1000;
const isSameAlarm = (a, b) => a.node === b.node && a.at_seconds === b.at_seconds;
const overlaps = (a, b) =>
  Math.abs(a.x - b.x) < (a.width + b.width) / 2 && Math.abs(a.y - b.y) < a.height;

function listGroups(nodes) {
  const colours = new Map(nodes.filter(({ group }) => group).map((n) => [n.group, n.colour]));
  const items = [...colours.keys()].sort().map((group) => {
    const item = create("li", "", group);
    item.style.setProperty("--tone", colours.get(group));
    return item;
  });
  byId("tree-groups").replaceChildren(...items);
}

export class TreeView {
  #state;
  #stage = null;
  #faults;
  #scene = null;
  #sceneStart = -Infinity;
  #awaited = null; // the node and time at which the user has raised an alarm
  #frame = 0;

  constructor(container) {
    [this.canvas, this.labels, this.names] = container.children;
    onRestyle(container, () => {
      if (!this.#stage) return;
      this.#stage.resize();
      this.#draw();
    });
  }

  reset() {
    this.#stage = this.#scene = this.#awaited = null;
    this.#sceneStart = -Infinity;
    this.canvas.width = 0;
    for (const list of [this.labels, this.names, byId("tree-groups")]) list.replaceChildren();
    setText("alarm", "");
  }

  // Show the next alarm of a node as soon as it has spread.
  expectAlarm(node) {
    this.#awaited = { node, since: this.#state.t_seconds };
  }

  show(state) {
    const { nodes } = state;
    this.#state = state;
    if (!nodes.length) return this.reset();
    this.#faults = { partitions: [], states: nodes.map(({ stopped }) => (stopped ? "crash" : "")) };
    this.#stage ??= this.#createStage(nodes);

    const neighbours = findNeighbours(nodes);
    const links = neighbours.flatMap((peers, a) => peers.filter((b) => a < b).map((b) => [a, b]));
    const edges = Uint16Array.from([...links.map(([a]) => a), ...links.map(([, b]) => b)]);
    this.#stage.rearrange(placeNodes(neighbours), edges);
    setText(
      "tree-about",
      `${links.length ? "The gossip tree, and a" : "A"} recent alarm in slow motion`,
    );

    const alarm = this.#chooseAlarm();
    if (alarm) this.#showAlarm(alarm, links.length ? neighbours : null);
    else if (!this.#scene) setText("alarm", "No alarm so far");
    this.#requestFrame();
  }

  #createStage(nodes) {
    const labelled = nodes.length > MAX_LABELLED_NODES ? [] : nodes;
    this.labels.replaceChildren(...labelled.map(() => create("span")));
    this.names.replaceChildren(...labelled.map(({ name }) => create("span", "", name)));
    listGroups(nodes);
    const recording = {
      nodeCount: nodes.length,
      columns: { edges: new Uint16Array(), places: new Int16Array(2 * nodes.length) },
      tracks: [],
      faultsAt: () => this.#faults,
    };
    const maxNodeRadius = Math.min(STYLE.maxNodeRadius, ROW_RADII_PX / nodes.length);
    return new Stage(this.canvas, recording, { ...STYLE, maxNodeRadius });
  }

  #chooseAlarm() {
    const { alarms, point } = this.#state;
    const settled = alarms.filter(
      (alarm) => !this.#countMissing(alarm) || point[0] - alarm.at_seconds > SETTLE_SECONDS,
    );
    const raised = settled.findLast(
      ({ node, at_seconds: at }) => node === this.#awaited?.node && at > this.#awaited.since,
    );
    if (raised) {
      this.#awaited = null;
      return raised;
    }
    if (screenSeconds() - this.#sceneStart < SCENE_SECONDS)
      return alarms.find((alarm) => isSameAlarm(alarm, this.#scene.alarm));
    return settled.at(-1);
  }

  #countMissing({ awaited }) {
    return awaited.filter((node) => !this.#state.nodes[node].stopped).length;
  }

  // If there is a tree, its `neighbours` limit the paths to the links that still exist.
  #showAlarm(alarm, neighbours) {
    const { nodes, metrics } = this.#state;
    if (!this.#scene || !isSameAlarm(alarm, this.#scene.alarm)) this.#sceneStart = screenSeconds();
    const arrivalTimes = nodes.map(() => Infinity);
    const senders = nodes.map(() => UNKNOWN);
    for (const { node, seconds, sender } of alarm.arrivals) {
      arrivalTimes[node] = seconds;
      if (!neighbours || neighbours[node].includes(sender)) senders[node] = sender ?? UNKNOWN;
    }
    const duration = Math.max(0.001, ...alarm.arrivals.map(({ seconds }) => seconds));
    this.#scene = { alarm, arrivalTimes, senders, duration };

    const metric = metrics[alarm.metric];
    const cause = `${nodes[alarm.node].name}: ${metric.name} at ${formatValue(alarm.value, metric)}`;
    const reached = alarm.arrivals.length - 1;
    const missing = this.#countMissing(alarm);
    const peers = missing ? `${reached} of ${formatCount(reached + missing, "peer")}` : "all peers";
    setText(
      "alarm",
      `${cause}; ${peers} knew${reached ? ` after ${formatLatency(duration)}` : ""}`,
    );
  }

  #requestFrame() {
    cancelAnimationFrame(this.#frame);
    this.#frame = requestAnimationFrame(() => this.#stage && this.#draw());
  }

  #draw() {
    const scene = this.#scene;
    const now = screenSeconds();
    const elapsed = reducedMotion.matches || !scene ? SCENE_SECONDS : now - this.#sceneStart;
    const speed = (scene?.duration ?? 1) / SPREAD_SECONDS;
    this.#stage.draw({ time: elapsed * speed, scene, speed, now, colouring: null, labels: [] });
    this.#drawGroups();
    this.#drawNumbers();
    this.#placeNames();
    this.#placeLabels(elapsed * speed);
    if (elapsed < SPREAD_SECONDS + GLOW_SECONDS || !this.#stage.isAtRest) this.#requestFrame();
  }

  // A node's fill shows the alarm, so its group is a ring around it.
  #drawGroups() {
    const stage = this.#stage;
    const { context } = stage;
    Object.assign(context, { lineWidth: RING_PX, globalAlpha: 1 });
    this.#state.nodes.forEach(({ colour }, node) => {
      if (!colour) return;
      context.strokeStyle = colour;
      context.beginPath();
      context.arc(stage.x(node), stage.y(node), stage.nodeRadius + RING_PX, 0, 2 * Math.PI);
      context.stroke();
    });
  }

  // Put each name below its node, or one line lower if it would cover the name to its left.
  #placeNames() {
    const stage = this.#stage;
    const boxes = [...this.names.children].map((label, node) => ({
      label,
      x: stage.x(node),
      y: stage.y(node) + stage.nodeRadius + LABEL_GAP_PX,
      width: label.offsetWidth,
      height: label.offsetHeight,
    }));
    boxes.sort((a, b) => a.x - b.x);
    boxes.forEach((box, index) => {
      if (boxes.slice(0, index).some((other) => overlaps(box, other))) box.y += box.height;
      box.label.style.left = `${box.x}px`;
      box.label.style.top = `${box.y}px`;
    });
  }

  #drawNumbers() {
    const stage = this.#stage;
    const { context } = stage;
    if (stage.nodeRadius < MIN_NUMBERED_RADIUS_PX) return;
    Object.assign(context, { font: stage.font, textAlign: "center", globalAlpha: 1 });
    orderByName(this.#state.nodes).forEach((node, number) => {
      context.fillStyle = this.#faults.states[node] ? stage.colours.ink : "white";
      context.fillText(number, stage.x(node), stage.y(node) + 1);
    });
  }

  #placeLabels(time) {
    const stage = this.#stage;
    [...this.labels.children].forEach((label, node) => {
      const arrival = this.#scene?.arrivalTimes[node];
      let role = node === this.#scene?.alarm.node ? "alarm" : "";
      if (this.#faults.states[node]) role = "stopped";
      const isAwaited = Boolean(this.#state.nodes[node].joins_at);
      label.className = isAwaited ? "" : role;
      if (isAwaited) role = "to join";
      setText(label, role || (arrival <= time ? formatLatency(arrival) : ""));
      label.style.left = `${stage.x(node)}px`;
      label.style.top = `${stage.y(node) - stage.nodeRadius - LABEL_GAP_PX}px`;
    });
  }
}
