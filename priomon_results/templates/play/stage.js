// Draws the cluster on a canvas: the nodes, their states, and the updates that travel between them.
//
// Positions are stored as [x0, y0, x1, y1, ...] in the range -1 to 1. "Screen seconds" are wall
// clock time, which does not depend on the playback speed.

const FLIGHT_SCREEN_SECONDS = 0.45; // an update crosses a link; in the run it takes milliseconds
const GLOW_SCREEN_SECONDS = 0.7; // a node lights up
const GLOW_STEPS = 12; // distinct sprites in that animation
const MOVE_SCREEN_SECONDS = 1.2; // the nodes move to a new layout
const PARTITION_GAP = 0.18; // between the two sides of a partition
const MAX_CIRCLE_NODES = 12; // larger complete graphs fill a disc
const MAX_EDGES = 20000;
const MAX_MOVING_EDGES = 200; // more are hidden while the nodes move
const POSITION_SCALE = 32000; // of the positions in a recording
const GOLDEN_ANGLE = Math.PI * (3 - Math.sqrt(5));
const THEME_COLOURS = ["paper", "ink", "soft", "line", "fill", "update", "warn-fill", "bad-fill"];
// `bend` is how far an update's path curves, as a share of its length.
const DEFAULT_STYLE = { maxNodeRadius: 11, edgeWidth: 0.75, bend: 0.12, trailOpacity: 0.3 };

const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

// Ease in and out between 0 and 1 (smoothstep).
function ease(progress) {
  const x = clamp(progress, 0, 1);
  return x * x * (3 - 2 * x);
}

// Return the numbers from 0 to count - 1 in a random order that is the same on every call.
function shuffledIndexes(count) {
  const order = [...Array(count).keys()];
  let seed = 7;
  for (let i = count - 1; i > 0; i--) {
    seed = (seed * 16807) % 2147483647; // the Park-Miller generator
    const other = seed % (i + 1);
    [order[i], order[other]] = [order[other], order[i]];
  }
  return order;
}

// Spread `nodes` evenly over an ellipse, like the seeds of a sunflower, by writing to `positions`.
function placeInEllipse(nodes, positions, centreX = 0, radiusX = 1, radiusY = 1) {
  nodes.forEach((node, i) => {
    const distance = Math.sqrt((i + 0.5) / nodes.length);
    positions[2 * node] = centreX + radiusX * distance * Math.cos(i * GOLDEN_ANGLE);
    positions[2 * node + 1] = radiusY * distance * Math.sin(i * GOLDEN_ANGLE);
  });
}

class Stage {
  constructor(canvas, recording, style = DEFAULT_STYLE) {
    this.style = style;
    this.canvas = canvas;
    this.recording = recording;
    this.context = canvas.getContext("2d");

    const { nodeCount } = recording;
    this.edges = recording.columns.edges; // all first endpoints, then all second endpoints
    const edgeCount = this.edges.length / 2;
    this.isCompleteGraph = edgeCount === 0 || edgeCount === (nodeCount * (nodeCount - 1)) / 2;
    if (this.isCompleteGraph || edgeCount > MAX_EDGES) this.edges = this.edges.subarray(0, 0);

    this.defaultPositions = this.#defaultLayout();
    this.positions = Float32Array.from(this.defaultPositions);
    this.layoutKey = ""; // identifies the layout that the nodes are in, or are moving to
    this.moveStart = -Infinity;

    // These layers change little from frame to frame, so they are kept off screen and copied.
    this.edgeLayer = document.createElement("canvas");
    this.trailLayer = document.createElement("canvas");
    this.nodeLayer = document.createElement("canvas");
    this.resize();
  }

  // Adapt to the current size and colour scheme, and clear all caches.
  resize() {
    this.width = this.canvas.clientWidth;
    this.height = this.canvas.clientHeight;
    this.pixelRatio = Math.min(devicePixelRatio || 1, 2);
    for (const canvas of [this.canvas, this.edgeLayer, this.trailLayer, this.nodeLayer]) {
      canvas.width = Math.max(1, Math.round(this.width * this.pixelRatio));
      canvas.height = Math.max(1, Math.round(this.height * this.pixelRatio));
    }
    this.radius = Math.max(Math.min(this.width, this.height) / 2 - 34, 40);
    this.aspect = Math.min((this.width / 2 - 40) / this.radius, this.isCompleteGraph ? 1.9 : 1.45);
    const spacing =
      this.radius * Math.sqrt((Math.PI * Math.max(this.aspect, 1)) / this.recording.nodeCount);
    this.nodeRadius = clamp(spacing * 0.3, 1.5, this.style.maxNodeRadius);

    const style = getComputedStyle(document.documentElement);
    this.font = `600 13px ${style.fontFamily}`;
    this.colours = {};
    for (const name of THEME_COLOURS)
      this.colours[name] = style.getPropertyValue(`--${name}`).trim();

    this.edgeLayerKey = null;
    this.trailLayerState = null;
    this.nodeLayerState = null;
    this.sprites = new Map();
    this.layouts = new Map([["", this.defaultPositions]]);
  }

  // Move the nodes to other positions, and connect them by other edges.
  rearrange(positions, edges) {
    this.edges = edges;
    this.edgeLayerKey = null;
    if (positions.every((value, i) => value === this.defaultPositions[i])) return;
    this.defaultPositions = positions;
    this.layouts = new Map([["", positions]]);
    this.layoutKey = this.trailLayerState = this.nodeLayerState = null;
  }

  x(node) {
    return this.width / 2 + this.positions[2 * node] * this.radius * this.aspect;
  }

  y(node) {
    return this.height / 2 + this.positions[2 * node + 1] * this.radius;
  }

  // Return the node at a point of the canvas, or -1.
  nodeAt(x, y) {
    let nearest = -1;
    let nearestDistance = Math.max(this.nodeRadius * 2, 10);
    for (let node = 0; node < this.recording.nodeCount; node++) {
      const distance = Math.hypot(this.x(node) - x, this.y(node) - y);
      if (distance < nearestDistance) {
        nearest = node;
        nearestDistance = distance;
      }
    }
    return nearest;
  }

  // Draw the run at `time`. `now` is in screen seconds, and `labels` are {node, text, colour}.
  // `colouring` is null to show the spread of the scene's update. Otherwise it has a function
  // `colourOf(node)`, and a `key` that changes whenever those colours change. With `fillsRings`,
  // the colours also apply to stopped and paused nodes.
  draw({ time, scene, speed, now, colouring, labels }) {
    const faults = this.recording.faultsAt(time);
    this.#moveNodes(faults.partitions, now);
    this.#clear(this.context);
    this.#drawEdges();
    const colour = isStop(scene?.kind) ? this.colours["bad-fill"] : this.colours.update;
    if (colouring) {
      this.#drawNodes({ scene: null, time, faults, colouring, colour });
    } else {
      if (scene) {
        this.#drawTrails(scene, time, colour);
        this.#drawUpdatesInFlight(scene, time, speed, colour);
      }
      this.#drawNodes({ scene, time, faults, colouring, colour });
      if (!reducedMotion.matches) this.#drawGlow(scene, time, speed, colour, faults.states);
    }
    this.#drawLabels(labels);
    if (faults.partitions.length && this.isAtRest) this.#drawPartitionLine(faults.partitions);
  }

  #defaultLayout() {
    const { nodeCount, columns } = this.recording;
    if (this.isCompleteGraph && nodeCount > MAX_CIRCLE_NODES) {
      const positions = new Float32Array(2 * nodeCount);
      placeInEllipse(shuffledIndexes(nodeCount), positions);
      return positions;
    }
    // `i ^ 1` swaps x and y, because the canvas is wider than it is high.
    return Float32Array.from(columns.places, (_, i) => columns.places[i ^ 1] / POSITION_SCALE);
  }

  // Return a layout with the isolated nodes in their own ellipse, to the right of the others.
  #partitionLayout(partitions) {
    const { nodeCount } = this.recording;
    const distanceFromCentre = (node) =>
      Math.hypot(this.defaultPositions[2 * node], this.defaultPositions[2 * node + 1]);
    const innermostFirst = (a, b) => distanceFromCentre(a) - distanceFromCentre(b);
    const isolated = new Set(partitions.flatMap(({ nodes }) => nodes));
    const left = [...Array(nodeCount).keys()]
      .filter((node) => !isolated.has(node))
      .sort(innermostFirst);
    const right = [...isolated].sort(innermostFirst);

    // Each side's area is proportional to its number of nodes, with a lower limit.
    const weight = (nodes) => Math.max(Math.sqrt(nodes.length), Math.sqrt(nodeCount) / 4);
    const radiusX = (nodes) =>
      ((1 - PARTITION_GAP / 2) * weight(nodes)) / (weight(left) + weight(right));
    const radiusY = (nodes) => Math.min(1, radiusX(nodes) * this.aspect * 1.15);
    const positions = new Float32Array(2 * nodeCount);
    placeInEllipse(left, positions, radiusX(left) - 1, radiusX(left), radiusY(left));
    placeInEllipse(right, positions, 1 - radiusX(right), radiusX(right), radiusY(right));
    this.partitionLineX = 2 * radiusX(left) - 1 + PARTITION_GAP / 2;
    return positions;
  }

  // Move the nodes towards the layout for the current partitions.
  #moveNodes(partitions, now) {
    const key = partitions.map(({ nodes }) => nodes.join()).join(";");
    if (!this.layouts.has(key)) this.layouts.set(key, this.#partitionLayout(partitions));
    if (key !== this.layoutKey) {
      this.startPositions = Float32Array.from(this.positions);
      this.layoutKey = key;
      this.moveStart = now;
    }
    const target = this.layouts.get(key);
    const progress = reducedMotion.matches ? 1 : ease((now - this.moveStart) / MOVE_SCREEN_SECONDS);
    this.isAtRest = progress === 1;
    if (this.isAtRest) {
      this.positions.set(target);
      return;
    }
    const start = this.startPositions;
    for (let i = 0; i < target.length; i++)
      this.positions[i] = start[i] + (target[i] - start[i]) * progress;
  }

  // Clear a canvas, and scale it so that coordinates are in CSS pixels.
  #clear(context) {
    context.resetTransform();
    context.clearRect(0, 0, context.canvas.width, context.canvas.height);
    context.scale(this.pixelRatio, this.pixelRatio);
  }

  #copyLayer(layer) {
    this.context.drawImage(layer, 0, 0, this.width, this.height);
  }

  // Return the start, control point and end of the quadratic curve between two nodes.
  #curve(from, to) {
    const x0 = this.x(from);
    const y0 = this.y(from);
    const x1 = this.x(to);
    const y1 = this.y(to);
    const controlX = (x0 + x1) / 2 + (y1 - y0) * this.style.bend;
    const controlY = (y0 + y1) / 2 - (x1 - x0) * this.style.bend;
    return { x0, y0, controlX, controlY, x1, y1 };
  }

  // Return the point at `progress` (0 to 1) along a curve.
  #pointOn({ x0, y0, controlX, controlY, x1, y1 }, progress) {
    const start = (1 - progress) ** 2;
    const control = 2 * progress * (1 - progress);
    const end = progress ** 2;
    return [start * x0 + control * controlX + end * x1, start * y0 + control * controlY + end * y1];
  }

  #drawEdges() {
    const { edges } = this;
    if (!edges.length || (!this.isAtRest && edges.length > 2 * MAX_MOVING_EDGES)) return;
    if (this.edgeLayerKey !== this.layoutKey) {
      const context = this.edgeLayer.getContext("2d");
      const count = edges.length / 2;
      this.#clear(context);
      context.strokeStyle = this.colours.fill;
      context.globalAlpha = Math.min(0.35, 5 / Math.sqrt(count));
      context.lineWidth = this.style.edgeWidth;
      context.beginPath();
      for (let i = 0; i < count; i++) {
        context.moveTo(this.x(edges[i]), this.y(edges[i]));
        context.lineTo(this.x(edges[count + i]), this.y(edges[count + i]));
      }
      context.stroke();
      this.edgeLayerKey = this.isAtRest ? this.layoutKey : null;
    }
    this.#copyLayer(this.edgeLayer);
  }

  // Return a cached image of a dot, or of a ring if `ringWidth` is not 0. Copying an image is much
  // faster than drawing a circle, and a frame can have a thousand of them.
  #sprite(colour, radius, ringWidth) {
    const key = `${colour} ${radius} ${ringWidth}`;
    if (!this.sprites.has(key)) {
      const canvas = document.createElement("canvas");
      canvas.width = canvas.height = Math.ceil((2 * radius + ringWidth) * this.pixelRatio) + 2;
      const context = canvas.getContext("2d");
      context.fillStyle = context.strokeStyle = colour;
      context.lineWidth = ringWidth * this.pixelRatio;
      context.arc(canvas.width / 2, canvas.width / 2, radius * this.pixelRatio, 0, 2 * Math.PI);
      if (ringWidth) context.stroke();
      else context.fill();
      this.sprites.set(key, canvas);
    }
    return this.sprites.get(key);
  }

  #drawDots(context, nodes, colour, radius, ringWidth = 0) {
    if (!nodes.length) return;
    const sprite = this.#sprite(colour, radius, ringWidth);
    const size = sprite.width / this.pixelRatio;
    for (const node of nodes)
      context.drawImage(sprite, this.x(node) - size / 2, this.y(node) - size / 2, size, size);
  }

  // Return whether a layer that was drawn for `previous` needs only additions to show `current`:
  // the nodes are at rest, time has not gone backwards, and nothing else has changed.
  #canExtend(previous, current) {
    if (!previous || !this.isAtRest || previous.time > current.time) return false;
    return Object.keys(current).every(
      (name) => name === "time" || current[name] === previous[name],
    );
  }

  // Draw all nodes, and highlight those that the scene's update has reached.
  #drawNodes({ scene, time, faults, colouring, colour }) {
    const context = this.nodeLayer.getContext("2d");
    const state = {
      scene,
      time,
      faults,
      colour,
      layoutKey: this.layoutKey,
      colouringKey: colouring?.key,
    };
    let since = -Infinity;
    if (this.#canExtend(this.nodeLayerState, state)) {
      since = this.nodeLayerState.time;
    } else {
      this.#clear(context);
      this.#drawPlainNodes(context, faults.states, colouring);
    }
    const reached = [];
    scene?.arrivalTimes.forEach((arrival, node) => {
      if (arrival > since && arrival <= time && !faults.states[node]) reached.push(node);
    });
    this.#drawDots(context, reached, colour, this.nodeRadius);
    this.nodeLayerState = this.isAtRest ? state : null;
    this.#copyLayer(this.nodeLayer);
  }

  // Draw stopped and paused nodes as rings, and running nodes as dots.
  #drawPlainNodes(context, states, colouring) {
    const { colours, nodeRadius } = this;
    const groups = new Map(); // fault state or colour -> nodes
    states.forEach((state, node) => {
      if (state === "join") return; // the node does not exist yet
      const key = state || (colouring ? colouring.colourOf(node) : colours.fill);
      if (!groups.has(key)) groups.set(key, []);
      groups.get(key).push(node);
    });
    for (const [key, nodes] of groups) {
      for (const node of colouring?.fillsRings && states[nodes[0]] ? nodes : [])
        this.#drawDots(context, [node], colouring.colourOf(node), nodeRadius * 0.85);
      if (isStop(key)) {
        this.#drawDots(
          context,
          nodes,
          colours["bad-fill"],
          nodeRadius * 0.85,
          Math.max(1.2, nodeRadius * 0.32),
        );
      } else if (key === "pause" || key === "starve") {
        this.#drawDots(
          context,
          nodes,
          colours.fill,
          nodeRadius * 0.8,
          Math.max(1, nodeRadius * 0.25),
        );
      } else {
        this.#drawDots(context, nodes, key, colouring ? nodeRadius : nodeRadius * 0.8);
      }
    }
  }

  // Light up the nodes that have just received the scene's update. Between scenes, light up the
  // nodes that have just published one.
  #drawGlow(scene, time, speed, colour, states) {
    const { context, recording, nodeRadius } = this;
    const glow = (node, since) => {
      const progress =
        Math.floor(((time - since) / speed / GLOW_SCREEN_SECONDS) * GLOW_STEPS) / GLOW_STEPS;
      if (progress < 0 || progress >= 1 || states[node]) return;
      context.globalAlpha = 0.5 * (1 - progress);
      this.#drawDots(
        context,
        [node],
        colour,
        nodeRadius * (1 + 1.8 * ease(progress)),
        Math.max(1, nodeRadius * 0.35),
      );
    };
    if (scene) {
      scene.arrivalTimes.forEach((arrival, node) => glow(node, arrival));
    } else {
      for (const track of recording.tracks) {
        const version = recording.versionAt(track, time);
        if (version) glow(track.node, recording.publishTime(track, version));
      }
    }
    context.globalAlpha = 1;
  }

  // Draw the links that the scene's update has crossed so far.
  #drawTrails(scene, time, colour) {
    const context = this.trailLayer.getContext("2d");
    const state = { scene, time, colour, layoutKey: this.layoutKey };
    let since = -Infinity;
    if (this.#canExtend(this.trailLayerState, state)) since = this.trailLayerState.time;
    else this.#clear(context);
    context.strokeStyle = colour;
    context.lineWidth = Math.max(0.8, this.nodeRadius * 0.16);
    scene.arrivalTimes.forEach((arrival, node) => {
      if (scene.senders[node] === UNKNOWN || arrival <= since || arrival > time) return;
      const { x0, y0, controlX, controlY, x1, y1 } = this.#curve(scene.senders[node], node);
      context.beginPath();
      context.moveTo(x0, y0);
      context.quadraticCurveTo(controlX, controlY, x1, y1);
      context.stroke();
    });
    this.trailLayerState = this.isAtRest ? state : null;
    this.context.globalAlpha = this.style.trailOpacity;
    this.#copyLayer(this.trailLayer);
  }

  // Draw each update that is about to arrive as a dot with a tail.
  #drawUpdatesInFlight({ arrivalTimes, senders }, time, speed, colour) {
    const { context, nodeRadius } = this;
    const flightTime = reducedMotion.matches ? 0 : FLIGHT_SCREEN_SECONDS * speed;
    const flights = [];
    arrivalTimes.forEach((arrival, node) => {
      const sender = senders[node];
      if (sender === UNKNOWN || arrival <= time) return;
      // The update cannot leave the sender before it has arrived there.
      const departure = Math.max(arrival - flightTime, arrivalTimes[sender]);
      if (departure < time) {
        flights.push({
          curve: this.#curve(sender, node),
          progress: (time - departure) / (arrival - departure),
        });
      }
    });

    context.strokeStyle = context.fillStyle = colour;
    context.lineCap = "round";
    for (const { length, width } of [
      { length: 0.35, width: 0.16 },
      { length: 0.15, width: 0.34 },
    ]) {
      context.lineWidth = Math.max(1, nodeRadius * width);
      context.globalAlpha = 0.25 + width;
      context.beginPath();
      for (const { curve, progress } of flights) {
        context.moveTo(...this.#pointOn(curve, Math.max(progress - length, 0)));
        context.lineTo(...this.#pointOn(curve, Math.max(progress - length / 2, 0)));
        context.lineTo(...this.#pointOn(curve, progress));
      }
      context.stroke();
    }

    context.globalAlpha = 1;
    context.beginPath();
    for (const { curve, progress } of flights) {
      const [x, y] = this.#pointOn(curve, progress);
      context.moveTo(x, y);
      context.arc(x, y, Math.max(1.8, nodeRadius * 0.46), 0, 2 * Math.PI);
    }
    context.fill();
  }

  #drawLabels(labels) {
    const { context, colours, nodeRadius } = this;
    context.font = this.font;
    context.textBaseline = "middle";
    for (const { node, text, colour } of labels) {
      this.#drawDots(context, [node], colours.ink, nodeRadius + 3, 2);
      const width = context.measureText(text).width + 18;
      const left = clamp(this.x(node) - width / 2, 4, this.width - width - 4);
      let top = this.y(node) - nodeRadius - 36;
      if (top < 2) top = this.y(node) + nodeRadius + 10; // there is no room above the node
      context.fillStyle = colour ?? colours.ink;
      context.beginPath();
      context.roundRect(left, top, width, 25, 8);
      context.fill();
      context.fillStyle = colours.paper;
      context.fillText(text, left + 9, top + 13);
    }
  }

  // Draw a dashed line between the two sides of a partition, and label the isolated side.
  #drawPartitionLine(partitions) {
    const { context, colours } = this;
    const x = this.width / 2 + this.partitionLineX * this.radius * this.aspect;
    context.strokeStyle = colours["warn-fill"];
    context.lineWidth = 2;
    context.setLineDash([6, 7]);
    context.beginPath();
    context.moveTo(x, this.height / 2 - this.radius * 0.75);
    context.lineTo(x, this.height / 2 + this.radius * 0.75);
    context.stroke();
    context.setLineDash([]);

    const isolated = partitions.flatMap(({ nodes }) => nodes);
    const centreX = isolated.reduce((sum, node) => sum + this.x(node), 0) / isolated.length;
    const bottom = Math.max(...isolated.map((node) => this.y(node)));
    context.fillStyle = colours.soft;
    context.textAlign = "center";
    context.fillText("cut off", centreX, bottom + this.nodeRadius + 20);
    context.textAlign = "start";
  }
}
