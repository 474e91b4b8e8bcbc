// Decodes a recording (see recording.py) and looks up the state of the run at any time.
// Times are in seconds since the start of the run, and nodes are indexes.
//
// A track holds the updates of one generation of one node, and their arrivals at other nodes.
// A level is a quantized metric value.

const UNKNOWN = 0xffff; // an unknown sender, or the lag of a node that is down
const NO_LEVEL = -32768; // the metric was not measured
const LEVELS_PER_BOUND = 10;
const LAG_STEPS_PER_SECOND = 20;
const ARRAY_TYPES = { int16: Int16Array, uint16: Uint16Array, int32: Int32Array };
const NEWLINE = 10;

// Return whether a kind of fault or scene stops a node.
const isStop = (kind) => kind === "crash" || kind === "leave";
const isAbsent = (kind) => isStop(kind) || kind === "join";
const clamp = (value, low, high) => Math.min(Math.max(value, low), high);
const ascending = (a, b) => a - b;

// Decode the base64 text of a recording: a line of JSON, followed by binary columns.
async function unpack(text) {
  const packed = Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
  const stream = new Blob([packed]).stream().pipeThrough(new DecompressionStream("deflate"));
  const buffer = await new Response(stream).arrayBuffer();
  const bytes = new Uint8Array(buffer);
  const headerEnd = bytes.indexOf(NEWLINE);
  const header = JSON.parse(new TextDecoder().decode(bytes.subarray(0, headerEnd)));
  const columns = {};
  for (const [name, { at, type, shape }] of Object.entries(header.columns)) {
    const length = shape.reduce((product, size) => product * size, 1);
    columns[name] = new ARRAY_TYPES[type](buffer, headerEnd + 1 + at, length);
  }
  return new Recording(header, columns);
}

// Return the index of the last of the sorted `times` that is at most `time`, or -1.
function lastIndexUpTo(times, time) {
  let low = 0;
  let high = times.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (times[middle] <= time) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

// Split a flat column that stores a table of four rows into those rows.
function splitIntoFourRows(column) {
  const length = column.length / 4;
  return [0, 1, 2, 3].map((row) => column.subarray(row * length, (row + 1) * length));
}

class Recording {
  #cachedFaults = null;

  constructor(header, columns) {
    // Recordings of earlier releases have no `stops`, so detectionsOf() counts their verdicts.
    Object.assign(this, { stops: [] }, header);
    this.columns = columns;
    this.nodeCount = header.nodes;
    this.snapshotTimes = header.looks;
    this.groups = header.groups ?? [];
    this.groupOf = new Map(this.groups.flatMap((group) => group.nodes.map((node) => [node, group])));

    // The columns hold the updates and arrivals of all tracks, one track after another.
    const arrivalRows = splitIntoFourRows(columns.learned);
    let firstUpdate = 0;
    let firstArrival = 0;
    this.tracks = [];
    for (const { node, published, learned } of header.tracks) {
      const [ticks, observers, senders, versions] = arrivalRows.map((row) =>
        row.subarray(firstArrival, firstArrival + learned),
      );
      this.tracks.push({
        node,
        firstUpdate,
        publishTicks: columns.published.subarray(firstUpdate, firstUpdate + published),
        arrivals: { ticks, observers, senders, versions },
      });
      firstUpdate += published;
      firstArrival += learned;
    }
  }

  // Return the settings of a metric on one node, whose group may have its own priority.
  metricOf(node, metric) {
    return { ...this.metrics[metric], ...this.groupOf.get(node)?.metrics[metric] };
  }

  // Return the index of the last snapshot that was taken at or before `time`.
  snapshotAt(time) {
    return Math.max(0, lastIndexUpTo(this.snapshotTimes, time));
  }

  // Return each node's value in the column `name` at a snapshot.
  nodeValues(name, snapshot) {
    return this.columns[name].subarray(snapshot * this.nodeCount, (snapshot + 1) * this.nodeCount);
  }

  // Return each node's true level of a metric at a snapshot.
  trueLevels(metric, snapshot) {
    const start = (metric * this.snapshotTimes.length + snapshot) * this.nodeCount;
    return this.columns.truth.subarray(start, start + this.nodeCount);
  }

  // Return the samples of a followed node as [time, level]. Older recordings have none.
  samplesOf(node, metric) {
    const [ticks, nodes, metrics, levels] = splitIntoFourRows(
      this.columns.samples ?? new Int32Array(),
    );
    const samples = [];
    for (let i = 0; i < ticks.length; i++) {
      if (nodes[i] !== node || metrics[i] !== metric) continue;
      samples.push([ticks[i] * this.tick, levels[i]]);
    }
    return samples;
  }

  // Return the lowest and highest level of a metric in the whole run.
  levelRange(metric) {
    const size = this.snapshotTimes.length * this.nodeCount;
    let low = Infinity;
    let high = -Infinity;
    for (const level of this.columns.truth.subarray(metric * size, (metric + 1) * size)) {
      if (level === NO_LEVEL) continue;
      low = Math.min(low, level);
      high = Math.max(high, level);
    }
    return [low, high];
  }

  // Return the level of a metric in a published version. Versions start at 1.
  publishedLevel(track, version, metric) {
    return this.columns.levels[(track.firstUpdate + version - 1) * this.metrics.length + metric];
  }

  // Return the time at which a version was published.
  publishTime(track, version) {
    return track.publishTicks[version - 1] * this.tick;
  }

  // Return the newest version that a track had published at `time`, or 0.
  versionAt(track, time) {
    return lastIndexUpTo(track.publishTicks, time / this.tick) + 1;
  }

  // Convert a level to a value in the metric's unit.
  toValue(level, { scale, bound, floor }) {
    const position = level / LEVELS_PER_BOUND;
    if (scale !== "log") return position * bound;
    return level > 0 ? floor * Math.exp(position * Math.log(bound)) : 0;
  }

  // Return when each node received this version or a newer one (Infinity if never), and from whom.
  arrivalsOf(track, version) {
    const arrivalTimes = new Float32Array(this.nodeCount).fill(Infinity);
    const senders = new Uint16Array(this.nodeCount).fill(UNKNOWN);
    const { arrivals } = track;
    for (let i = 0; i < arrivals.ticks.length; i++) {
      const node = arrivals.observers[i];
      if (arrivals.versions[i] >= version && arrivalTimes[node] === Infinity) {
        arrivalTimes[node] = arrivals.ticks[i] * this.tick;
        senders[node] = arrivals.senders[i];
      }
    }
    arrivalTimes[track.node] = this.publishTime(track, version);
    return { arrivalTimes, senders };
  }

  // Return how many of the `peers` of a node `noticed` its stop at `since`, and within how many
  // `seconds`. Also return when each one did, in the form of arrivalsOf().
  detectionsOf(subject, since) {
    const stops = this.faults.filter(({ kind, nodes }) => isStop(kind) && nodes.includes(subject));
    const next = Math.min(...stops.map(({ from }) => from).filter((from) => from > since));
    const name = this.names[subject];
    const known = this.stops.find((stop) => stop.name === name && stop.at_seconds === since);
    const limit = known ? since + (known.seconds ?? -Infinity) : next;
    const arrivalTimes = new Float32Array(this.nodeCount).fill(Infinity);
    const [ticks, observers, subjects, isDead] = splitIntoFourRows(this.columns.verdicts);
    const first = lastIndexUpTo(ticks, since / this.tick - 1) + 1;
    for (let i = first; ticks[i] * this.tick <= limit + this.tick / 2; i++) {
      if (subjects[i] !== subject || !isDead[i]) continue;
      arrivalTimes[observers[i]] = Math.min(arrivalTimes[observers[i]], ticks[i] * this.tick);
    }
    const times = arrivalTimes.filter(Number.isFinite).sort();
    const { peers, noticed, seconds } = known ?? {
      peers: this.faultsAt(since).states.filter((state) => !isAbsent(state)).length,
      noticed: times.length,
      seconds: times.length ? times.at(-1) - since : null,
    };
    const senders = new Uint16Array(this.nodeCount).fill(UNKNOWN);
    return { arrivalTimes, senders, peers, noticed, seconds, firstDetection: times[0] };
  }

  // Return the updates in which a metric crossed its threshold, as { track, version, metric }.
  listAlarms() {
    const alarms = [];
    for (const track of this.tracks) {
      this.metrics.forEach(({ alarm }, metric) => {
        if (alarm === null) return;
        const isAbove = (version) => this.publishedLevel(track, version, metric) >= alarm;
        for (let version = 2; version <= track.publishTicks.length; version++)
          if (isAbove(version) !== isAbove(version - 1)) alarms.push({ track, version, metric });
      });
    }
    return alarms;
  }

  // Return when each node was first absent from `time` on, or Infinity if it stayed.
  absencesFrom(time) {
    const times = new Array(this.nodeCount).fill(Infinity);
    for (const { kind, nodes, from, until } of this.faults) {
      if (!isAbsent(kind) || (until ?? Infinity) <= time + this.tick) continue;
      for (const node of nodes) times[node] = Math.min(times[node], Math.max(from, time));
    }
    return times;
  }

  // Return the updates of `node` that `observer` received, as [time, track, version] in time order.
  receivedUpdates(node, observer) {
    const received = [];
    for (const track of this.tracks.filter((track) => track.node === node)) {
      const { ticks, observers, versions } = track.arrivals;
      for (let i = 0; i < ticks.length; i++) {
        if (observers[i] === observer) received.push([ticks[i] * this.tick, track, versions[i]]);
      }
    }
    return received.sort((a, b) => a[0] - b[0]);
  }

  // Return the faults that are active at `time`. `states` has "", "crash", "leave", "pause", "starve"
  // or "join" (not there yet) for each node, and `partitions` lists those that isolate some nodes.
  // The same object is returned until a fault starts or ends, so callers can compare by identity.
  faultsAt(time) {
    const cached = this.#cachedFaults;
    if (cached && cached.from <= time && time < cached.until) return cached;
    const states = new Array(this.nodeCount).fill("");
    const partitions = [];
    let from = -Infinity;
    let until = Infinity;
    for (const fault of this.faults) {
      const end = fault.until ?? Infinity;
      for (const change of [fault.from, end]) {
        if (change <= time) from = Math.max(from, change);
        else until = Math.min(until, change);
      }
      if (time < fault.from || time >= end) continue;
      if (fault.apart) {
        partitions.push(fault);
      } else if (!["partition", "degrade", "skew"].includes(fault.kind)) {
        for (const node of fault.nodes) states[node] = fault.kind;
      }
    }
    this.#cachedFaults = { states, partitions, from, until };
    return this.#cachedFaults;
  }
}
