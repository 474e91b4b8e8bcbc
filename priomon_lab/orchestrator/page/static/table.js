// Shows each node's state and metrics, with the buttons that act on it.

import { create, setText } from "./dom.js";
import { formatBytes, orderByName } from "./format.js";
import { formatValue } from "./replay.js";

const isInAlarm = (value, { alarm }) => value != null && alarm != null && value >= alarm;

// Return a node's tone, and its state in words. "Running" and "stopped" are facts, while
// "suspected" and "dead" are the verdicts of its peers.
function describeState({ nodes, metrics }, index) {
  const node = nodes[index];
  const peers = nodes.filter((peer) => peer !== node && !peer.stopped);
  const count = (...states) =>
    peers.filter(({ membership }) => states.includes(membership[index])).length;
  const dead = count("dead", "left");
  // A peer that started after the node had stopped has never heard of it.
  const audience = dead + count("alive", "suspect");
  if (node.joins_at) return ["unknown", `joins at ${node.joins_at} s`];
  if (node.stopped) return ["dead", audience ? `stopped, ${dead} of ${audience} know` : "stopped"];
  if (dead) return ["suspect", `declared dead by ${dead}`];
  if (count("suspect")) return ["suspect", `suspected by ${count("suspect")}`];
  if (!node.live) return ["suspect", "not reporting"];
  if (metrics.some((metric, i) => isInAlarm(node.values[i], metric))) return ["alarm", "alarm"];
  if (node.known < peers.length + 1) return ["alive", `knows ${node.known} of ${nodes.length}`];
  return ["alive", "running"];
}

function createHeading(scope, ...children) {
  return Object.assign(create("th", "", ...children), { scope });
}

// The elements of a row stay the same during a run, so that its buttons keep the focus.
class Row {
  constructor(node, index, metrics, act) {
    this.index = index;
    this.state = create("td", "state");
    this.cells = metrics.map(({ name, unit }) => {
      const cell = create(
        "td",
        "metric",
        create("span"),
        unit === "%" ? create("span", "meter") : "",
      );
      cell.dataset.name = name;
      return cell;
    });
    this.alarm = Object.assign(create("button", "plain", "Alarm"), { value: "alarm" });
    this.power = create("button", "plain power");
    for (const button of [this.alarm, this.power])
      button.addEventListener("click", () => act(button.value, node.name, index));
    const name = createHeading("row", node.name, " ", create("span", "agent", node.agent_name));
    const actions = create("td", "actions", this.alarm, this.power);
    this.element = create("tr", "", name, this.state, ...this.cells, actions);
  }

  show(state) {
    const node = state.nodes[this.index];
    const [tone, text] = describeState(state, this.index);
    this.element.className = tone;
    this.element.cells[0].title = `${node.agent}, sends ${formatBytes(node.bytes_per_second)}/s`;
    setText(this.state, text);
    state.metrics.forEach((metric, i) => {
      const [cell, value] = [this.cells[i], node.values[i]];
      setText(cell.firstChild, value == null ? "-" : formatValue(value, { ...metric, floor: 0 }));
      cell.style.setProperty("--share", (value ?? 0) / 100);
      cell.classList.toggle("above", isInAlarm(value, metric));
    });
    this.power.value = node.stopped ? "restart" : "crash";
    setText(this.power, node.stopped ? "Bring back" : "Crash");
    this.power.disabled = state.phase !== "live" || node.lost || Boolean(node.joins_at);
    this.power.title = node.lost ? "Its agent does not respond" : "";
    const hasThreshold = state.metrics.some(({ alarm }) => alarm != null);
    this.alarm.disabled = this.power.disabled || node.stopped || !hasThreshold;
    this.alarm.title = hasThreshold ? "" : "No metric has an alarm threshold";
    for (const button of [this.alarm, this.power])
      button.ariaLabel = `${button.textContent} ${node.name}`;
  }
}

export class NodeTable {
  #rows = [];

  // `act` gets an action, and the name and the index of its node.
  constructor(table, act) {
    Object.assign(this, { table, act });
  }

  reset() {
    this.#rows = [];
  }

  show(state) {
    const { nodes, metrics } = state;
    if (!nodes.length || nodes.length !== this.#rows.length) {
      const titles = ["Node", "State", ...metrics.map(({ name }) => name), "Try it"];
      this.table.tHead.replaceChildren(
        create("tr", "", ...titles.map((title) => createHeading("col", title))),
      );
      this.#rows = orderByName(nodes).map(
        (index) => new Row(nodes[index], index, metrics, this.act),
      );
      this.table.tBodies[0].replaceChildren(...this.#rows.map(({ element }) => element));
    }
    for (const row of this.#rows) row.show(state);
  }
}
