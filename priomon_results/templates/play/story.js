// Divides a recording into scenes, and sets the speed of guided playback.
//
// A scene follows one update or failure as it spreads. It has a `kind`, the `node` that it is about,
// the time `at` which the event happened, the interval `from` to `until` in which it is shown, and
// the `arrivalTimes` and `senders` of all nodes. All faults and alarms, and the most interesting other
// updates, are chapters: they are listed on the page and played slowly.

const CHAPTER_SCREEN_SECONDS = 6; // how long a chapter takes to watch
const GAP_SCREEN_SECONDS = 1.6; // how long the gap between two chapters takes
const MIN_SPEED = 0.04; // seconds of the run per second on screen
const MAX_SPEED = 8;
const FIRST_CHAPTER_CANDIDATES = 3; // the first chapter is one of this many earliest updates
const MAX_SLOW_ALARMS = 5; // guided playback does not slow down for later alarms
const UNNOTICED_SECONDS = 2; // the length of the scene of a stop that no node noticed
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
  // Build the scenes for the whole cluster, or for `onlyNode`.
  constructor(recording, onlyNode = null) {
    this.recording = recording;
    this.onlyNode = onlyNode;
    this.scenes = [];
    this.#addFaultScenes();
    this.#addAlarmScenes();
    this.#addUpdateScenes();
    this.scenes.sort(byStart);
    this.chapters = this.#selectChapters();
    this.segments = this.#planSpeeds();
  }

  // Return the scene to show at `time`, or null. Scenes may overlap. The `chosen` one comes first,
  // and a stop is not interrupted by other nodes' alarms.
  sceneAt(time, chosen) {
    const isOn = (scene) => scene.from <= time && time <= scene.until;
    if (chosen && isOn(chosen)) return chosen;
    const isFault = ({ kind }) => kind !== "update" && kind !== "alarm";
    return (
      this.chapters.findLast((scene) => isFault(scene) && isOn(scene)) ??
      this.scenes.findLast(({ from }) => from <= time) ??
      null
    );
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
    const absences = this.recording.absencesFrom(at);
    const reached = sortedTimesBefore(
      arrivalTimes.filter((arrival, node) => node === track.node || arrival < absences[node]),
      Infinity,
    );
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
      absences,
      reachedCount: reached.length,
    };
  }

  #isShown(node) {
    return this.onlyNode === null || node === this.onlyNode;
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

  #addFaultScenes() {
    const restarts = new Map(); // time -> nodes
    for (const fault of groupFaults(this.recording)) {
      if (fault.kind === "partition" && this.onlyNode === null) this.#addPartitionScenes(fault);
      const nodes = fault.nodes.filter((node) => this.#isShown(node));
      if (isStop(fault.kind) && nodes.length) this.#addStopScene({ ...fault, nodes });
      if (fault.kind === "join") this.#addStartScene("join", fault.from, nodes);
    }
    for (const { kind, nodes, until } of this.recording.faults) {
      if (isStop(kind) && until !== null && this.#isShown(nodes[0]))
        restarts.set(until, [...(restarts.get(until) ?? []), ...nodes]);
    }
    for (const [time, nodes] of restarts) this.#addStartScene("return", time, nodes);
  }

  #addStartScene(kind, time, nodes) {
    // A node publishes at the very time of its start.
    const after = time - 1.5 * this.recording.tick;
    const update = this.#firstUpdate(after, time + 5, (node) => nodes.includes(node));
    if (!update) return;
    const scene = this.#updateScene(update, time - 0.2);
    this.scenes.push({ ...scene, kind, nodes, until: Math.min(scene.until, time + 15) });
  }

  #addAlarmScenes() {
    for (const alarm of this.recording.listAlarms()) {
      if (!this.#isShown(alarm.track.node)) continue;
      const scene = this.#updateScene(alarm);
      const until = Math.min(scene.until, scene.at + 20);
      this.scenes.push({ ...scene, kind: "alarm", metric: alarm.metric, until });
    }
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

  // Add a scene for nodes that stop together. Like a report, it follows the least noticed stop,
  // or else the one that was noticed last.
  #addStopScene({ kind, nodes, from }) {
    const missed = ({ peers, noticed }) => peers - noticed;
    const [worst] = nodes
      .map((node) => ({ node, ...this.recording.detectionsOf(node, from) }))
      .sort((a, b) => missed(b) - missed(a) || b.seconds - a.seconds);
    const until = Math.min(
      from + (worst.seconds ?? UNNOTICED_SECONDS) + 0.4,
      this.recording.duration,
    );
    this.scenes.push({ ...worst, kind, nodes, at: from, from: from - 0.2, until });
  }

  // Fill the time between the fault scenes with updates, one after another.
  #addUpdateScenes() {
    const { recording } = this;
    const faultScenes = [...this.scenes].sort(byStart);
    let time = recording.start === "known" ? 0.2 : -1;
    while (time < recording.duration) {
      const update = this.#firstUpdate(time, recording.duration, (node) => this.#isShown(node));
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

  // Return all faults and alarms, and the most interesting update from each of a few equal parts.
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
    let alarms = 0;
    for (const chapter of this.chapters) {
      if (chapter.kind === "alarm" && ++alarms > MAX_SLOW_ALARMS) continue;
      if (chapter.until <= time) continue;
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
