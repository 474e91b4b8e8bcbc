// Draws the topology, and colours each node by the share of the other nodes that it knows.

import cytoscape from "./vendor/cytoscape.esm.min.mjs";

const RAMP = ["#440154", "#3b528b", "#21918c", "#5ec962", "#fde725"].map((hex) =>
  [1, 3, 5].map((at) => parseInt(hex.slice(at, at + 2), 16)),
);
const MAX_EDGES = 1500; // more edges would hide the nodes and drain a phone's battery
const MAX_LABELLED_NODES = 40;
const darkScheme = matchMedia("(prefers-color-scheme: dark)");

function rampColour(share) {
  const position = Math.min(Math.max(share, 0), 1) * (RAMP.length - 1);
  const step = Math.min(Math.floor(position), RAMP.length - 2);
  const mixed = RAMP[step].map((from, channel) =>
    Math.round(from + (RAMP[step + 1][channel] - from) * (position - step)),
  );
  return `rgb(${mixed.join(",")})`;
}

// Return the cytoscape style. Sizes are divided by the zoom, so that they stay constant on screen.
function graphStyle(nodeCount, zoom) {
  const read = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
  const size = Math.max(8, Math.min(26, 260 / Math.sqrt(nodeCount + 1))) / zoom;
  return [
    {
      selector: "node",
      style: {
        width: size,
        height: size,
        "background-color": "data(colour)",
        "border-width": 1 / zoom,
        "border-color": read("--soft"),
        label: nodeCount > MAX_LABELLED_NODES ? "" : "data(id)",
        color: read("--ink"),
        "font-size": 11 / zoom,
        "text-valign": "bottom",
        "text-margin-y": 3 / zoom,
      },
    },
    {
      selector: "node[?silent]",
      style: {
        shape: "rectangle",
        "background-opacity": 0.25,
        "border-width": 2 / zoom,
        "border-style": "dashed",
        "border-color": read("--bad"),
      },
    },
    {
      selector: "edge",
      style: {
        width: 1 / zoom,
        "line-color": read("--soft"),
        opacity: Math.max(0.12, 0.5 - nodeCount / 100),
        "curve-style": "haystack",
      },
    },
  ];
}

export class Topology {
  constructor(container, note) {
    this.container = container;
    this.note = note;
    darkScheme.addEventListener("change", () => this.fit());
    new ResizeObserver(() => this.fit()).observe(container);
  }

  fit() {
    this.graph?.resize().fit(undefined, 24).style(graphStyle(this.count, this.graph.zoom()));
  }

  draw(layout) {
    this.graph?.destroy();
    this.graph = null;
    if (!layout) return;
    const { names, places, edges } = layout;
    this.count = names.length;
    const drawn = edges.length > MAX_EDGES ? [] : edges;
    this.note.textContent =
      drawn.length < edges.length ? `${edges.length} links are not drawn.` : "";
    this.graph = cytoscape({
      container: this.container,
      elements: [
        ...names.map((id, index) => ({
          data: { id, colour: rampColour(0), silent: false },
          position: { x: places[index][0] * 200, y: -places[index][1] * 200 },
        })),
        ...drawn.map(([a, b]) => ({ data: { source: names[a], target: names[b] } })),
      ],
      layout: { name: "preset", padding: 24 },
      userZoomingEnabled: false,
      userPanningEnabled: false,
      autoungrabify: true,
      autounselectify: true,
    });
    this.fit();
  }

  updateColours(nodes) {
    if (!this.graph) return;
    this.graph.batch(() => {
      for (const node of nodes) {
        const share = nodes.length > 1 ? (node.known - 1) / (nodes.length - 1) : 1;
        this.graph
          .getElementById(node.name)
          .data({ colour: rampColour(share), silent: node.silent });
      }
    });
  }
}
