// Charts the value that one node has for another node's metric, next to the true value.
// The whole run is drawn once; playback only scrolls it.

const SVG_NAMESPACE = "http://www.w3.org/2000/svg";
const CHART_WIDTH = 320;
const CHART_HEIGHT = 130;
const CHART_SECONDS = 25; // how much of the run is visible at once

function createSvg(name, attributes, parent) {
  const element = document.createElementNS(SVG_NAMESPACE, name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  parent?.append(element);
  return element;
}

// Create an SVG element that stretches to fill its container and is hidden from screen readers.
function createSvgChart(width, height) {
  return createSvg("svg", {
    viewBox: `0 0 ${width} ${height}`,
    preserveAspectRatio: "none",
    "aria-hidden": "true",
  });
}

// Set the text of an element only if it differs, because screen readers announce every change.
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

// A step function of time, built from sorted [time, level] points.
class LevelSeries {
  constructor(points) {
    this.points = points;
    this.times = points.map(([time]) => time);
  }

  levelAt(time) {
    return this.points[lastIndexUpTo(this.times, time)]?.[1] ?? NO_LEVEL;
  }

  // Return SVG path data up to the time `end`, with gaps where there is no level.
  toPath(toX, toY, end) {
    let path = "";
    let previous = NO_LEVEL;
    for (const [time, level] of this.points) {
      if (level !== NO_LEVEL) {
        path +=
          previous === NO_LEVEL ? `M${toX(time)} ${toY(level)}` : `H${toX(time)}V${toY(level)}`;
      }
      previous = level;
    }
    return previous === NO_LEVEL ? path : `${path}H${toX(end)}`;
  }
}

class ValueChart {
  constructor(container, recording) {
    this.container = container;
    this.recording = recording;
    this.caption = container.querySelector("p");
  }

  // Draw the values that `observer` has for a metric of `node`.
  select(node, observer, metric) {
    Object.assign(this, { node, observer, metric });
    this.received = this.#receivedSeries();
    this.truth = this.#trueSeries();
    this.container.querySelector("svg")?.remove();
    this.container.prepend(this.#draw());
  }

  // Scroll to `time`, and describe the values at that time.
  seek(time) {
    const offset = CHART_WIDTH - (time / CHART_SECONDS) * CHART_WIDTH;
    this.scroller.setAttribute("transform", `translate(${offset})`);
    setText(this.caption, this.#describe(time));
  }

  #receivedSeries() {
    const { recording } = this;
    const points = recording
      .receivedUpdates(this.node, this.observer)
      .map(([time, track, version]) => {
        return [time, version ? recording.publishedLevel(track, version, this.metric) : NO_LEVEL];
      });
    return new LevelSeries(points);
  }

  // Combine the snapshots with the samples and published values, whose times are exact.
  #trueSeries() {
    const { recording, node, metric } = this;
    const points = recording.snapshotTimes.map((time, snapshot) => [
      time,
      recording.trueLevels(metric, snapshot)[node],
    ]);
    points.push(...recording.samplesOf(node, metric));
    for (const track of recording.tracks.filter((track) => track.node === node)) {
      for (let version = 1; version <= track.publishTicks.length; version++) {
        // An update repeats the old level of an unchanged metric, which is not a new sample.
        const level = recording.publishedLevel(track, version, metric);
        if (version === 1 || level !== recording.publishedLevel(track, version - 1, metric)) {
          points.push([recording.publishTime(track, version), level]);
        }
      }
    }
    return new LevelSeries(points.sort((a, b) => a[0] - b[0]));
  }

  #draw() {
    const { recording, received, truth } = this;
    const { alarm, keeps: hasErrorBound } = recording.metricOf(this.node, this.metric);
    const levels = [...received.points, ...truth.points]
      .map(([, level]) => level)
      .filter((level) => level !== NO_LEVEL);
    const margin = hasErrorBound ? LEVELS_PER_BOUND : 2;
    const low = Math.min(...levels) - margin;
    const high = Math.max(...levels) + margin;
    const toX = (time) => ((time / CHART_SECONDS) * CHART_WIDTH).toFixed(1);
    const toY = (level) =>
      (CHART_HEIGHT - ((level - low) / (high - low || 1)) * CHART_HEIGHT).toFixed(1);

    const svg = createSvgChart(CHART_WIDTH, CHART_HEIGHT);
    const clip = createSvg("clipPath", { id: "past" }, svg);
    createSvg("rect", { x: 0, y: -10, height: CHART_HEIGHT + 20, width: CHART_WIDTH }, clip);
    this.scroller = createSvg("g", {}, createSvg("g", { "clip-path": "url(#past)" }, svg));
    if (hasErrorBound) this.#drawErrorBand(toX, toY);
    if (alarm !== null && alarm > low && alarm < high) {
      createSvg("path", { class: "alarm", d: `M0 ${toY(alarm)}H${CHART_WIDTH}` }, svg);
    }
    createSvg(
      "path",
      { class: "truth", d: truth.toPath(toX, toY, recording.duration) },
      this.scroller,
    );
    createSvg(
      "path",
      { class: "received", d: received.toPath(toX, toY, recording.duration) },
      this.scroller,
    );
    return svg;
  }

  // Shade one error bound above and below the received value.
  #drawErrorBand(toX, toY) {
    this.received.points.forEach(([time, level], i) => {
      if (level === NO_LEVEL) return;
      const until = this.received.times[i + 1] ?? this.recording.duration;
      const top = toY(level + LEVELS_PER_BOUND);
      const width = (toX(until) - toX(time)).toFixed(1);
      const height = (toY(level - LEVELS_PER_BOUND) - top).toFixed(1);
      createSvg("rect", { class: "band", x: toX(time), y: top, width, height }, this.scroller);
    });
  }

  #describe(time) {
    const { recording, node, observer } = this;
    const { states, partitions } = recording.faultsAt(time);
    const observerName = recording.names[observer];
    if (isStop(states[observer])) return `${observerName} is down.`;
    if (states[observer] === "join") return `${observerName} has not joined yet.`;
    const receivedLevel = this.received.levelAt(time);
    const trueLevel = this.truth.levelAt(time);
    if (receivedLevel === NO_LEVEL || trueLevel === NO_LEVEL) {
      return `${observerName} has no value from ${recording.names[node]} yet.`;
    }

    const metric = recording.metricOf(this.node, this.metric);
    const text = `${observerName} sees ${formatLevel(recording, receivedLevel, metric)}; the true value is ${formatLevel(recording, trueLevel, metric)}.`;
    if (!metric.keeps) return text;
    // Half a level allows for rounding.
    if (Math.abs(receivedLevel - trueLevel) <= LEVELS_PER_BOUND + 0.5)
      return `${text} That is within the error bound.`;
    const isPartitioned = partitions.some(
      ({ nodes }) => nodes.includes(observer) !== nodes.includes(node),
    );
    return `${text} ${isPartitioned ? "The partition blocks the update." : "The update is on its way."}`;
  }
}
