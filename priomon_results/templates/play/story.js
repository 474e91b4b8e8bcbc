// Divides a recording into scenes, and sets the speed of guided playback.
//
// A scene follows one update or failure as it spreads. It has a `kind`, the `node` that it is about,
// the time `at` which the event happened, the interval `from` to `until` in which it is shown, and
// the `arrivalTimes` and `senders` of all nodes. The most interesting scenes are chapters: they are
// listed on the page and played slowly.

const CHAPTER_SCREEN_SECONDS = 6; // how long a chapter takes to watch
const GAP_SCREEN_SECONDS = 1.6; // how long the gap between two chapters takes
const MIN_SPEED = 0.04; // seconds of the run per second on screen
const MAX_SPEED = 8;
const FIRST_CHAPTER_CANDIDATES = 3; // the first chapter is one of this many earliest updates
const MAX_STOP_CANDIDATES = 100; // when many nodes stop at once, one of this many is shown
const COMPLETE_SHARE = 0.97; // a scene ends when this share of the reachable nodes is informed

const byStart = (a, b) => a.from - b.from;

// Return the faults of a run, merging those of one kind that start at the same time.
function groupFaults(recording) {
  const groups = new Map();
  for (const stored of recording.faults) {
    // A join is stored as the absence before it.
    const fault = stored.kind === "join" ? { ...stored, from: stored.until } : stored;
    let key = `${fault.kind} ${fault.from}`;
    if (fault.kind === "partition") key += ` ${fault.apart} ${fault.until}`;
    if (!groups.has(key)) groups.set(key, { ...fault, nodes: [] });
    groups.get(key).nodes.push(...fault.nodes);
  }
  return [...groups.values()];
}

// Return the times that are earlier than `limit`, sorted.
function sortedTimesBefore(times, limit) {
  return [...times].filter((time) => time < limit).sort(ascending);
}

// Return the start of the first of `scenes` that starts after `time`, or Infinity.
function nextStart(scenes, time) {
  return Math.min(...scenes.map(({ from }) => from).filter((from) => from > time));
}

class Story {
  // Build the scenes for the whole cluster, or for the updates of `onlyNode`.
  constructor(recording, onlyNode = null) {
    this.recording = recording;
    this.onlyNode = onlyNode;
    this.scenes = [];
    if (onlyNode === null) this.#addFaultScenes();
    this.#addUpdateScenes();
    this.scenes.sort(byStart);
    this.chapters = this.#selectChapters();
    this.segments = this.#planSpeeds();
  }

  // Return the last scene that has started at `time`, or null.
  sceneAt(time) {
    return this.scenes.findLast(({ from }) => from <= time) ?? null;
  }

  // Return the guided playback `speed` at `time`, and `isGap`, which is true between chapters.
  segmentAt(time) {
    return this.segments.find(({ until }) => time < until) ?? { speed: 1, isGap: false };
  }

  // Build the scene of an update. By default it starts just before the update is published.
  #updateScene({ track, version }, start) {
    const { arrivalTimes, senders } = this.recording.arrivalsOf(track, version);
    const at = arrivalTimes[track.node];
    const from = start ?? at - 0.05;
    const { states } = this.recording.faultsAt(at);
    const awaited = arrivalTimes.filter((_, node) => states[node] !== "join");
    const reached = sortedTimesBefore(awaited, Infinity);
    const complete =
      reached[Math.min(reached.length - 1, Math.floor(reached.length * COMPLETE_SHARE))];
    return {
      kind: "update",
      track,
      version,
      node: track.node,
      at,
      from,
      until: Math.max(complete, from + 0.3),
      arrivalTimes,
      senders,
      reachedCount: reached.length,
    };
  }

  // Return whether no scene overlaps the interval.
  #isFree(from, until) {
    return this.scenes.every((scene) => scene.until <= from || scene.from >= until);
  }

  // Return the first update that a node accepted by `accept` published between two times, or null.
  #firstUpdate(after, before, accept) {
    let first = null;
    for (const track of this.recording.tracks) {
      if (!accept(track.node)) continue;
      const version = this.recording.versionAt(track, after) + 1;
      if (version > track.publishTicks.length) continue;
      const at = this.recording.publishTime(track, version);
      if (at < before && (!first || at < first.at)) first = { track, version, at };
    }
    return first;
  }

  // Return the last update that a node accepted by `accept` published between two times, or null.
  #lastUpdate(after, before, accept) {
    let last = null;
    for (const track of this.recording.tracks) {
      if (!accept(track.node)) continue;
      const version = this.recording.versionAt(track, before);
      if (version === 0) continue;
      const at = this.recording.publishTime(track, version);
      if (at > after && (!last || at > last.at)) last = { track, version, at };
    }
    return last;
  }

  // Add partitions first, then stops, then restarts: later kinds only take time that is still free.
  #addFaultScenes() {
    const faults = groupFaults(this.recording);
    for (const fault of faults) {
      if (fault.kind === "partition") this.#addPartitionScenes(fault);
    }
    for (const fault of faults) {
      if (isStop(fault.kind)) this.#addStopScene(fault);
      if (fault.kind === "join") this.#addStartScene("join", fault.from, fault.nodes);
    }
    const restarts = new Map(); // time -> nodes
    for (const { kind, nodes, until } of this.recording.faults) {
      if (isStop(kind) && until !== null)
        restarts.set(until, [...(restarts.get(until) ?? []), ...nodes]);
    }
    for (const [time, nodes] of restarts) this.#addStartScene("return", time, nodes);
  }

  #addStartScene(kind, time, nodes) {
    const after = kind === "join" ? 0 : time; // a new node publishes at the very time of its start
    const update = this.#firstUpdate(after, time + 5, (node) => nodes.includes(node));
    if (!update || !this.#isFree(time - 0.2, update.at + 1)) return;
    const scene = this.#updateScene(update, time - 0.2);
    this.scenes.push({ ...scene, kind, nodes, until: Math.min(scene.until, time + 15) });
  }

  // Add one scene for the start of a partition and one for its end.
  #addPartitionScenes(partition) {
    const smallerSide = new Set(partition.nodes);
    const isOnLargerSide = (node) => !smallerSide.has(node);
    const end = partition.until ?? this.recording.duration;
    const first = this.#firstUpdate(
      partition.from + 0.3,
      Math.min(end, partition.from + 10),
      isOnLargerSide,
    );
    if (first) {
      const scene = this.#updateScene(first, partition.from - 0.2);
      const reached = sortedTimesBefore(scene.arrivalTimes, end);
      const until = Math.min(reached[Math.floor(reached.length * COMPLETE_SHARE)] + 0.5, end);
      this.scenes.push({ ...scene, kind: partition.apart ? "cut" : "detour", partition, until });
    }
    if (partition.until === null || !partition.apart) return;

    // When the partition heals, follow the last update that only the larger side has.
    const last = this.#lastUpdate(partition.from, end - 1, isOnLargerSide);
    if (!last) return;
    const scene = this.#updateScene(last, end - 0.3);
    this.scenes.push({
      ...scene,
      kind: "healing",
      partition,
      until: Math.min(scene.until + 0.3, end + 15),
    });
  }

  // Add a scene for nodes that stop together. It follows the stop that is detected soonest.
  #addStopScene({ kind, nodes, from, until }) {
    if (!this.recording.detects || !this.#isFree(from - 0.2, from + 1)) return;
    const candidates = nodes.slice(0, MAX_STOP_CANDIDATES).map((node) => {
      const detections = this.recording.detectionsOf(node, from);
      const times = sortedTimesBefore(
        detections.arrivalTimes,
        Math.min(until ?? Infinity, from + 30),
      );
      const complete = times[Math.floor((times.length - 1) * COMPLETE_SHARE)] ?? Infinity;
      return { node, ...detections, firstDetection: times[0], complete };
    });
    const soonest = candidates.reduce((best, other) =>
      other.complete < best.complete ? other : best,
    );
    if (soonest.complete === Infinity) return;
    const end = Math.min(soonest.complete + 0.4, nextStart(this.scenes, from));
    this.scenes.push({ ...soonest, kind, nodes, at: from, from: from - 0.2, until: end });
  }

  // Fill the time between the fault scenes with updates, one after another.
  #addUpdateScenes() {
    const { recording, onlyNode } = this;
    const faultScenes = [...this.scenes].sort(byStart);
    let time = recording.start === "known" ? 0.2 : -1;
    while (time < recording.duration) {
      const update = this.#firstUpdate(
        time,
        recording.duration,
        (node) => onlyNode === null || node === onlyNode,
      );
      if (!update) return;
      const overlapping = faultScenes.find(
        ({ from, until }) => from < update.at + 0.5 && until > update.at,
      );
      if (overlapping) {
        time = Math.max(overlapping.until, time + 0.1);
        continue;
      }
      const scene = this.#updateScene(update);
      scene.until = Math.min(scene.until, nextStart(faultScenes, update.at), update.at + 20);
      if (scene.reachedCount > 1) this.scenes.push(scene);
      time = scene.until + 0.35 * (scene.until - update.at) + 0.05;
    }
  }

  // Score how interesting an update is. Large changes win, and logarithmic metrics count less.
  #score({ track, version }) {
    const { metric, change } = describeUpdate(this.recording, track, version);
    return this.recording.metrics[metric].scale === "linear" ? change : change / 10;
  }

  // Return all fault scenes, and the most interesting update from each of a few equal parts.
  #selectChapters() {
    const chapters = this.scenes.filter(({ kind }) => kind !== "update");
    const updates = this.scenes.filter(({ kind }) => kind === "update");
    const partCount = Math.max(2, 5 - chapters.length);
    const partSize = updates.length / partCount;
    for (let part = 0; part < partCount; part++) {
      let end = Math.floor((part + 1) * partSize);
      if (part === 0) end = Math.min(Math.ceil(partSize), FIRST_CHAPTER_CANDIDATES);
      const candidates = updates.slice(Math.floor(part * partSize), end);
      if (!candidates.length) continue;
      const best = candidates.reduce((best, scene) =>
        this.#score(scene) > this.#score(best) ? scene : best,
      );
      if (!chapters.includes(best)) chapters.push(best);
    }
    return chapters.sort(byStart);
  }

  // Return the segments of guided playback: slow during chapters and fast between them.
  #planSpeeds() {
    const segments = [];
    const addSegment = (from, until, screenSeconds, isGap) => {
      segments.push({
        until,
        speed: clamp((until - from) / screenSeconds, MIN_SPEED, MAX_SPEED),
        isGap,
      });
    };
    let time = 0;
    for (const chapter of this.chapters) {
      if (chapter.from > time) addSegment(time, chapter.from, GAP_SCREEN_SECONDS, true);
      // Nothing is visible between a crash and its first detection, so play that part faster.
      const start = Math.max(
        Math.min((chapter.firstDetection ?? 0) - 0.3, chapter.until),
        chapter.from,
      );
      if (start > chapter.from) addSegment(chapter.from, start, 2 * GAP_SCREEN_SECONDS, false);
      time = chapter.until + 0.25 * (chapter.until - start);
      addSegment(start, time, CHAPTER_SCREEN_SECONDS, false);
    }
    addSegment(time, this.recording.duration, 2 * GAP_SCREEN_SECONDS, true);
    return segments;
  }
}
