// Plays a recording: runs the clock, handles the controls, and writes the captions.

const PLAY_ICON = "M7 4.5v15l13-7.5z";
const PAUSE_ICON = "M6 4.5h4.5v15H6zM13.5 4.5H18v15h-4.5z";
const COLOUR_STEPS = 8;
const CAPTION_INTERVAL_MS = 90; // text that changes more often cannot be read
const MAX_LAG_SECONDS = 10; // the lag that gets the strongest colour
const MAX_FRAME_SECONDS = 0.1; // so that playback does not jump after the tab was hidden

const byId = (id) => document.getElementById(id);
const startOf = (scene) => Math.max(scene.from, 0);

// Interpolate between two colours of the form #rrggbb.
function mixColours(first, second, share) {
  const channels = (hex) => [1, 3, 5].map((offset) => parseInt(hex.slice(offset, offset + 2), 16));
  const to = channels(second);
  const mixed = channels(first).map((from, i) => Math.round(from + (to[i] - from) * share));
  return `rgb(${mixed.join()})`;
}

// Return whether a scene shows the first update of a node that the others do not know yet.
function isJoin(recording, scene) {
  return scene.version === 1 && recording.start !== "known";
}

// Describe what happens to the scene's node in a word or two, such as "down" or "cpu 71%".
function sceneLabel(recording, scene) {
  if (isStop(scene.kind)) return "down";
  if (scene.kind === "return") return "back";
  if (isJoin(recording, scene)) return "joins";
  if (scene.kind === "alarm") {
    const metric = recording.metrics[scene.metric];
    const level = recording.publishedLevel(scene.track, scene.version, scene.metric);
    const event = level >= metric.alarm ? "alarm" : "all-clear";
    return `${metric.name} ${event}, ${formatLevel(recording, level, metric)}`;
  }
  return describeUpdate(recording, scene.track, scene.version).text;
}

// Return the title of a scene in the list of chapters.
function sceneTitle(recording, scene) {
  switch (scene.kind) {
    case "cut":
      return `${formatCount(scene.partition.nodes.length, "machine")} cut off`;
    case "detour":
      return "some links cut";
    case "healing":
      return "partition healed";
    case "return":
      return `${formatNodes(recording, scene.nodes)} back`;
    case "join":
      return `${formatNodes(recording, scene.nodes)} joined`;
    case "crash":
      return `${formatNodes(recording, scene.nodes)} down`;
    case "leave":
      return `${formatNodes(recording, scene.nodes)} shut down`;
    default:
      return `${recording.names[scene.node]}: ${sceneLabel(recording, scene)}`;
  }
}

// Describe a scene in a sentence.
function sceneHeadline(recording, scene) {
  const others = (scene.nodes?.length ?? 1) - 1;
  let subject = recording.names[scene.node];
  if (others) subject += ` and ${others} more`;
  switch (scene.kind) {
    case "cut":
      return `A network partition cuts off ${formatCount(scene.partition.nodes.length, "machine")}.`;
    case "detour":
      return "Some links are cut. Updates take another route.";
    case "healing":
      return "The partition heals, and updates get through again.";
    case "return":
      return `${subject} ${others ? "are" : "is"} back.`;
    case "join":
      return `${subject} joined the cluster.`;
    case "crash":
      return `${subject} crashed.`;
    case "leave":
      return `${subject} shut down.`;
    default:
      if (isJoin(recording, scene)) return `${subject} starts and joins the cluster.`;
      return `${subject} publishes an update: ${sceneLabel(recording, scene)}.`;
  }
}

// Say how many of `total` machines a scene has reached.
function formatReached(count, total) {
  if (count < total) return `${count.toLocaleString("en")} of ${formatCount(total, "machine")}`;
  return total === 2 ? "Both machines" : `${total === 1 ? "" : "All "}${formatCount(total, "machine")}`;
}

// Return the `share` of its peers that have noticed a stop at `time`, and a `text` for it.
function stopProgress(recording, scene, time) {
  const { at, peers, noticed, seconds } = scene;
  if (!recording.detects) return { share: 0, text: "Failure detection is off." };
  if (!noticed) {
    const { until } = recording.faults.find(
      ({ kind, nodes, from }) => isStop(kind) && from === at && nodes.includes(scene.node),
    );
    const later = formatSeconds((until ?? recording.duration) - at);
    const event = until === null ? "The run ends" : "It is back";
    return { share: 0, text: `${event} ${later} later, before any machine notices.` };
  }
  const isOver = time >= at + seconds;
  const reached = scene.arrivalTimes.filter((arrival) => arrival <= time).length;
  const count = isOver ? noticed : Math.min(reached, noticed - 1);
  const elapsed = isOver ? formatResult(seconds) : formatSeconds(Math.max(time - at, 0));
  if (!count) return { share: 0, text: `No machine has noticed after ${elapsed}.` };
  const which = scene.nodes.length > 1 ? ` ${recording.names[scene.node]}` : "";
  return {
    share: count / peers,
    text: `${formatReached(count, peers)} noticed${which} after ${elapsed}.`,
  };
}

// Return the `share` of the nodes that a scene has reached at `time`, and a `text` for it. An
// update is not awaited at a node that has been absent since its publication.
function sceneProgress(recording, scene, time) {
  if (isStop(scene.kind)) return stopProgress(recording, scene, time);
  const awaited = scene.arrivalTimes.filter(
    (arrival, node) => node === scene.node || Math.min(arrival, time) < scene.absences[node],
  );
  const reached = awaited.filter((arrival) => arrival <= time);
  const end = reached.length === awaited.length ? Math.max(...reached) : time;
  let text = formatReached(reached.length, awaited.length);
  text += awaited.length === 1 ? " has the update" : " have the update";
  if (scene.partition) text += ` from ${recording.names[scene.node]}`;
  // After a partition, the time since the publication says nothing about the protocol.
  if (scene.kind !== "healing") text += ` after ${formatSeconds(Math.max(end - scene.at, 0))}`;
  return { share: reached.length / awaited.length, text: `${text}.` };
}

class Player {
  constructor(recording) {
    this.recording = recording;
    this.story = new Story(recording);
    this.stage = new Stage(byId("stage"), recording);
    this.chart = recording.tracks.length ? new ValueChart(byId("chart"), recording) : null;
    this.time = 0;
    this.isPlaying = false;
    this.chosen = null; // the chapter that the user went to
    this.hoveredNode = -1;
    this.lastFrameMs = null;
    this.lastCaptionMs = 0;
    this.levelRanges = {}; // by metric
    this.#fillPage();
    this.#addListeners();
    this.#redrawChart();
    requestAnimationFrame((now) => this.frame(now));
    if (reducedMotion.matches) {
      this.seek(this.story.chapters[0]?.until ?? 0);
    } else {
      this.seek(this.#startTime());
      this.play(true);
    }
  }

  // Start or pause playback. Starting at the end rewinds.
  play(isPlaying) {
    if (isPlaying && this.time >= this.recording.duration) this.seek(this.#startTime());
    this.isPlaying = isPlaying;
    byId("play").setAttribute("aria-label", isPlaying ? "Pause" : "Play");
    byId("icon").setAttribute("d", isPlaying ? PAUSE_ICON : PLAY_ICON);
  }

  seek(time) {
    this.time = clamp(time, 0, this.recording.duration);
    this.#updateCaptions();
  }

  // Follow the updates of one node, or of all nodes for -1. If the recording has no updates of the
  // node, make it the chart's observer instead.
  follow(node) {
    const isTracked = this.recording.tracks.some((track) => track.node === node);
    if (node < 0 || isTracked) {
      byId("follow").value = node < 0 ? "" : node;
      this.story = new Story(this.recording, node < 0 ? null : node);
      this.chosen = null;
      this.#listChapters();
    }
    if (node >= 0) {
      byId(isTracked ? "origin" : "observer").value = node;
      this.#redrawChart();
    }
    this.seek(this.time);
  }

  // Advance the clock and draw one frame. `now` is in milliseconds.
  frame(now) {
    const elapsed = Math.min((now - (this.lastFrameMs ?? now)) / 1000, MAX_FRAME_SECONDS);
    this.lastFrameMs = now;
    const chosenSpeed = byId("speed").value;
    const speed =
      chosenSpeed === "guided" ? this.#currentSegment().speed : Number(chosenSpeed);
    if (this.isPlaying) {
      this.time = Math.min(this.time + elapsed * speed, this.recording.duration);
      const hasEnded = this.time === this.recording.duration;
      if (hasEnded) this.play(false);
      if (hasEnded || now - this.lastCaptionMs > CAPTION_INTERVAL_MS) {
        this.lastCaptionMs = now;
        this.#updateCaptions();
      }
    }
    this.scene = this.#currentScene();
    this.stage.draw({
      time: this.time,
      scene: this.scene,
      speed,
      now: now / 1000,
      colouring: this.#updateColouring(),
      labels: this.#nodeLabels(),
    });
    requestAnimationFrame((next) => this.frame(next));
  }

  #fillPage() {
    const { recording } = this;
    const faults = groupFaults(recording);
    const machines = formatCount(recording.nodeCount, "machine");
    document.title = `${recording.name}: gossip among ${machines}`;
    byId("about").textContent =
      `${machines}, no server. Each sends its updates to a few others, which pass them on.`;
    if (recording.followed && recording.followed < recording.nodeCount) {
      byId("subset").textContent =
        `This file has the updates of ${recording.followed} of ${machines}.`;
    }
    const slowed = recording.slowdown > 1 ? `, slowed ${recording.slowdown} times` : "";
    const mode = recording.mode === "live" ? `Real agents${slowed}` : "Simulated";
    byId("source").textContent =
      `${mode}, ${recording.name}, seed ${recording.seed}, PrioMon ${recording.code}`;
    byId("slider").max = recording.duration;
    drawTimeline(byId("timeline"), recording, faults);
    this.#listChapters();
    byId("chapters-card").hidden = !this.story.chapters.length;
    byId("chart-card").hidden = !this.chart;
    this.#fillMenus();
    this.#listGroups();
    this.#selectDefaultPair(faults);
  }

  #fillMenus() {
    const { recording } = this;
    const metricOptions = () => recording.metrics.map(({ name }, index) => new Option(name, index));
    const nodeOptions = (nodes) => nodes.map((node) => new Option(recording.names[node], node));
    const trackedNodes = [...new Set(recording.tracks.map(({ node }) => node))].sort(ascending);
    byId("view").append(new Option("Spread of updates", "updates"), new Option("Lag", "lag"));
    if (recording.detects) byId("view").append(new Option("Declared dead", "dead"));
    if (recording.groups.length) byId("view").append(new Option("Groups", "groups"));
    byId("view").append(...metricOptions());
    byId("follow").append(new Option("all machines", ""), ...nodeOptions(trackedNodes));
    byId("origin").append(...nodeOptions(trackedNodes));
    byId("observer").append(...nodeOptions([...recording.names.keys()]));
    byId("metric").append(...metricOptions());
  }

  #listGroups() {
    for (const { name, colour } of this.recording.groups) {
      const dot = document.createElement("i");
      dot.style.background = colour;
      const item = document.createElement("span");
      item.append(dot, name);
      byId("groups").append(item);
    }
  }

  // Chart the node with the most updates, as seen across a partition if the run has one.
  #selectDefaultPair(faults) {
    const { tracks, nodeCount } = this.recording;
    const partition = faults.find(({ apart }) => apart);
    const [busiest] = tracks
      .filter(({ node }) => !partition?.nodes.includes(node))
      .sort((a, b) => b.publishTicks.length - a.publishTicks.length);
    if (!busiest) return;
    const oppositeNode = (busiest.node + Math.floor(nodeCount / 2)) % nodeCount;
    byId("origin").value = busiest.node;
    byId("observer").value = partition ? partition.nodes[0] : oppositeNode;
  }

  #listChapters() {
    const items = this.story.chapters.map((scene) => {
      const time = document.createElement("time");
      time.textContent = formatSeconds(scene.partition ? startOf(scene) : scene.at);
      const title = document.createElement("span");
      title.textContent = sceneTitle(this.recording, scene);
      const button = document.createElement("button");
      button.append(time, title);
      button.onclick = () => {
        this.#openChapter(scene);
        this.play(true);
      };
      const item = document.createElement("li");
      item.append(button);
      return item;
    });
    byId("chapters").replaceChildren(...items);
  }

  #redrawChart() {
    const selected = (id) => Number(byId(id).value);
    this.chart?.select(selected("origin"), selected("observer"), selected("metric"));
    this.chart?.seek(this.time);
  }

  #addListeners() {
    byId("play").onclick = () => this.play(!this.isPlaying);
    byId("slider").oninput = ({ target }) => this.seek(Number(target.value));
    for (const id of ["observer", "origin", "metric"])
      byId(id).onchange = () => this.#redrawChart();
    byId("follow").onchange = ({ target }) =>
      this.follow(target.value === "" ? -1 : Number(target.value));
    const canvas = byId("stage");
    canvas.onpointermove = ({ offsetX, offsetY }) =>
      (this.hoveredNode = this.stage.nodeAt(offsetX, offsetY));
    canvas.onpointerleave = () => (this.hoveredNode = -1);
    canvas.onclick = ({ offsetX, offsetY }) => this.follow(this.stage.nodeAt(offsetX, offsetY));
    new ResizeObserver(() => this.stage.resize()).observe(canvas);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () =>
      this.stage.resize(),
    );
    addEventListener("keydown", (event) => this.#onKeyDown(event));
  }

  #onKeyDown(event) {
    if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches("select")) return;
    const step = this.recording.duration / 100;
    const actions = {
      " ": () => this.play(!this.isPlaying),
      ArrowLeft: () => this.seek(this.time - step),
      ArrowRight: () => this.seek(this.time + step),
      ArrowUp: () => this.#skipChapters(-1),
      ArrowDown: () => this.#skipChapters(1),
    };
    if (event.key in actions) {
      actions[event.key]();
      event.preventDefault();
    }
  }

  // Return the start of the first chapter.
  #startTime() {
    const [first] = this.story.chapters;
    return first ? startOf(first) : 0;
  }

  #skipChapters(offset) {
    const { chapters } = this.story;
    const next = chapters[clamp(this.#currentChapter() + offset, 0, chapters.length - 1)];
    if (next) this.#openChapter(next);
  }

  #openChapter(scene) {
    this.chosen = scene;
    this.seek(startOf(scene));
  }

  // Return the index of the chosen chapter while it lasts, or else of the last that has started.
  #currentChapter() {
    const { story, chosen, time } = this;
    if (chosen && story.sceneAt(time, chosen) === chosen) return story.chapters.indexOf(chosen);
    return story.chapters.findLastIndex(({ from }) => from <= time);
  }

  // Return the segment of guided playback. A chosen chapter is never rushed through.
  #currentSegment() {
    const { story, chosen, time } = this;
    const segment = story.segmentAt(time);
    const isChosen = chosen && chosen.from <= time && time <= chosen.until;
    if (!isChosen || !segment.isGap) return segment;
    return { speed: (chosen.until - chosen.from) / CHAPTER_SCREEN_SECONDS, isGap: false };
  }

  // Return the scene to show, or null while guided playback fast-forwards to the next chapter.
  #currentScene() {
    const { speed, isGap } = this.#currentSegment();
    const isFastForwarding =
      this.isPlaying && byId("speed").value === "guided" && isGap && speed > 1;
    return isFastForwarding ? null : this.story.sceneAt(this.time, this.chosen);
  }

  // Return the `headline`, the `text` below it, and the `share` of the progress bar.
  #caption() {
    const { recording, scene, time } = this;
    if (time >= recording.duration && recording.cost) {
      const bytes = Math.round(recording.cost).toLocaleString("en");
      return {
        headline: "The run is over.",
        text: `Each machine sent ${bytes} bytes per second on average.`,
        share: 1,
      };
    }
    if (scene)
      return {
        headline: sceneHeadline(recording, scene),
        ...sceneProgress(recording, scene, time),
      };

    const updates = recording.tracks.reduce(
      (sum, track) => sum + recording.versionAt(track, time),
      0,
    );
    if (!updates) {
      return {
        headline: `Waiting for the first update from ${formatCount(recording.nodeCount, "machine")}.`,
        text: NO_BREAK_SPACE,
        share: 0,
      };
    }
    let text = `${formatCount(updates, "update")} so far`;
    if (recording.followed < recording.nodeCount) text += ` from ${recording.followed} machines`;
    return { headline: "Meanwhile ...", text: `${text}.`, share: 0 };
  }

  // Bring everything outside the canvas up to date with the clock.
  #updateCaptions() {
    const { recording, time } = this;
    this.scene = this.#currentScene();
    const { headline, text, share } = this.#caption();
    setText(byId("headline"), headline);
    setText(byId("progress"), text);
    byId("bar").style.setProperty("--share", share);
    if (this.scene) document.body.classList.toggle("stop-scene", isStop(this.scene.kind));
    byId("down").hidden = !recording.faults.some(({ kind, from }) => isStop(kind) && from <= time);

    byId("slider").value = time;
    byId("slider").setAttribute(
      "aria-valuetext",
      `${formatSeconds(time)} of ${formatSeconds(recording.duration)}`,
    );
    setText(byId("clock"), formatSeconds(time));
    byId("timeline").style.setProperty("--position", time / recording.duration);
    const shown = this.story.chapters.indexOf(this.scene); // a crash outlasts later alarms
    const current = shown < 0 ? this.#currentChapter() : shown;
    this.#markChapter(byId("chapters").children[current]);
    this.chart?.seek(time);
  }

  // Highlight an item of the list, and scroll only the list to it, as the page must stay still.
  #markChapter(item) {
    const list = byId("chapters");
    const marked = list.querySelector(".now");
    if (item === marked) return;
    marked?.classList.remove("now");
    item?.classList.add("now");
    list.scrollTop = item ? item.offsetTop - (list.clientHeight - item.offsetHeight) / 2 : 0;
  }

  // Return the colour scale of a view: its `colours` from low to high, the `labels` of both ends,
  // and a function that gives a node's position on the scale, from 0 to 1.
  #colourScale(view, snapshot) {
    const { recording } = this;
    const { fill, line, update, "warn-fill": warn, "bad-fill": bad } = this.stage.colours;
    if (view === "lag") {
      const lags = recording.nodeValues("lag", snapshot);
      return {
        colours: [fill, warn, bad],
        labels: ["up to date", `${MAX_LAG_SECONDS} s behind`],
        positionOf: (node) => lags[node] / LAG_STEPS_PER_SECOND / MAX_LAG_SECONDS,
      };
    }
    if (view === "dead") {
      const verdictCounts = recording.nodeValues("doubted", snapshot);
      const { states } = recording.faultsAt(this.time);
      const running = states.filter((state) => !isAbsent(state)).length;
      const countPeers = (node) => Math.max(running - (isAbsent(states[node]) ? 0 : 1), 1);
      return {
        colours: [fill, bad],
        labels: ["all see it as up", "all see it as down"],
        positionOf: (node) => verdictCounts[node] / countPeers(node),
      };
    }
    const index = Number(view);
    const metric = recording.metrics[index];
    const levels = recording.trueLevels(index, snapshot);
    this.levelRanges[index] ??= recording.levelRange(index);
    const [low, high] = this.levelRanges[index];
    return {
      colours: [line, update],
      labels: [formatLevel(recording, low, metric), formatLevel(recording, high, metric)],
      positionOf: (node) => (levels[node] - low) / (high - low || 1),
      isAlarming: (node) => metric.alarm !== null && levels[node] >= metric.alarm,
    };
  }

  // Show the legend of the selected view, and return the `colouring` for Stage.draw().
  #updateColouring() {
    const view = byId("view").value;
    byId("key").hidden = view !== "updates";
    byId("scale").hidden = view === "updates" || view === "groups";
    byId("groups").hidden = view !== "groups";
    if (view === "updates") return null;
    if (view === "groups")
      return { key: view, colourOf: (node) => this.recording.groupOf.get(node).colour };

    const snapshot = this.recording.snapshotAt(this.time);
    const { colours, labels, positionOf, isAlarming } = this.#colourScale(view, snapshot);
    byId("scale").style.setProperty("--shades", colours.join());
    setText(byId("scale-low"), labels[0]);
    setText(byId("scale-high"), labels[1]);
    const colourOf = (node) => {
      if (isAlarming?.(node)) return this.stage.colours["bad-fill"];
      // Round to a few steps, because each distinct colour needs its own sprite.
      const rounded = Math.round(clamp(positionOf(node), 0, 1) * COLOUR_STEPS) / COLOUR_STEPS;
      const position = rounded * (colours.length - 1);
      const lower = Math.min(Math.floor(position), colours.length - 2);
      return mixColours(colours[lower], colours[lower + 1], position - lower);
    };
    return { key: `${view} ${snapshot}`, colourOf, fillsRings: view === "dead" };
  }

  // Return the labels for the scene's node and the node under the pointer.
  #nodeLabels() {
    const { recording, scene, hoveredNode } = this;
    const labels = [];
    if (scene && byId("view").value === "updates" && this.time < recording.duration) {
      labels.push({
        node: scene.node,
        text: `${recording.names[scene.node]}: ${sceneLabel(recording, scene)}`,
        colour: this.stage.colours[isStop(scene.kind) ? "bad-fill" : "update"],
      });
    }
    if (hoveredNode >= 0 && hoveredNode !== scene?.node) {
      labels.push({ node: hoveredNode, text: recording.names[hoveredNode] });
    }
    return labels;
  }
}

unpack(byId("recording").textContent).then(
  (recording) => {
    window.player = new Player(recording);
  },
  (error) => {
    byId("headline").textContent =
      `This browser cannot play the recording (${error.message}). Use a current Firefox, Chrome or Safari.`;
  },
);
