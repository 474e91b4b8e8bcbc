// Draws who considers whom dead: a row for each node, and a column for each observer.

import { onRestyle, readToken } from "./dom.js";
import { orderByName } from "./format.js";

const TOKENS = { alive: "alive", suspect: "warn-fill", dead: "bad-fill", left: "bad-fill" };
const NAME_WIDTH_PX = 52;
const HEADING_HEIGHT_PX = 16;
const MIN_LABEL_PX = 11; // in lower rows, only the stopped nodes have a name

export class MembershipMatrix {
  #nodes = [];

  constructor(canvas) {
    this.canvas = canvas;
    onRestyle(canvas, () => this.#draw());
  }

  show(nodes) {
    const order = orderByName(nodes);
    this.#nodes = order.map((node) => ({
      ...nodes[node],
      membership: order.map((subject) => nodes[node].membership[subject]),
    }));
    this.#draw();
  }

  #draw() {
    const nodes = this.#nodes;
    const { canvas } = this;
    if (!canvas.clientWidth) return; // it is hidden
    canvas.width = canvas.clientWidth * devicePixelRatio;
    canvas.height = canvas.clientHeight * devicePixelRatio;
    const context = canvas.getContext("2d");
    context.scale(devicePixelRatio, devicePixelRatio);
    context.translate(NAME_WIDTH_PX, HEADING_HEIGHT_PX);
    const width = (canvas.clientWidth - NAME_WIDTH_PX) / nodes.length;
    const height = (canvas.clientHeight - HEADING_HEIGHT_PX) / nodes.length;
    this.#drawCells(context, width, height);
    this.#drawLabels(context, width, height);
  }

  #drawCells(context, width, height) {
    const gap = Math.min(3, height / 6);
    const colours = new Map(Object.entries(TOKENS).map(([key, name]) => [key, readToken(name)]));
    const unknown = readToken("track");
    this.#nodes.forEach(({ membership }, column) => {
      for (const row of this.#nodes.keys()) {
        context.fillStyle = colours.get(membership[row]) ?? unknown;
        context.beginPath();
        context.roundRect(
          column * width + gap / 2,
          row * height + gap / 2,
          width - gap,
          height - gap,
          gap,
        );
        context.fill();
      }
    });
  }

  #drawLabels(context, width, height) {
    const write = (text, x, y, align, isDown) => {
      context.font = `${isDown ? 700 : 400} ${MIN_LABEL_PX}px ${readToken("font")}`;
      context.fillStyle = readToken(isDown ? "bad" : "soft");
      context.textAlign = align;
      context.textBaseline = "middle";
      context.fillText(text, x, y, NAME_WIDTH_PX - 4);
    };
    const headingY = -HEADING_HEIGHT_PX / 2;
    const step = Math.ceil((1.5 * MIN_LABEL_PX) / width);
    if (this.#nodes.length) write("seen by", -NAME_WIDTH_PX, headingY, "left");
    this.#nodes.forEach(({ name, stopped }, index) => {
      if (index % step === 0) write(index, (index + 0.5) * width, headingY, "center");
      if (stopped || height >= MIN_LABEL_PX)
        write(name, -NAME_WIDTH_PX, (index + 0.5) * height, "left", stopped);
    });
  }
}
