// Draws the timeline: the mean lag of the nodes over the run, and a labelled mark for each fault.

const FAULT_LABELS = {
  partition: "partition",
  pause: "paused",
  starve: "slow",
  degrade: "bad links",
  skew: "clock skew",
  crash: "crash",
  leave: "leave",
  join: "join",
};
const TIMELINE_WIDTH = 1000;
const TIMELINE_HEIGHT = 44;
const MIN_MARK_WIDTH = 2.5;
const MIN_LABEL_DISTANCE = 0.1; // as a share of the timeline

// Return the mean lag of the running nodes at a snapshot.
function meanLag(recording, snapshot) {
  const lags = recording.nodeValues("lag", snapshot).filter((lag) => lag !== UNKNOWN);
  return lags.reduce((sum, lag) => sum + lag, 0) / Math.max(lags.length, 1);
}

function faultLabel({ kind, nodes, apart }) {
  if (kind === "crash" && nodes.length > 1) return `${nodes.length} crashes`;
  if (apart === false) return "links cut";
  return FAULT_LABELS[kind];
}

function drawTimeline(container, recording, faults) {
  const { duration, snapshotTimes } = recording;
  const toX = (time) => (time / duration) * TIMELINE_WIDTH;
  const svg = createSvgChart(TIMELINE_WIDTH, TIMELINE_HEIGHT);
  for (const { kind, from, until } of faults) {
    const width = isStop(kind) ? 0 : toX(until ?? duration) - toX(from);
    const box = {
      x: toX(from),
      y: 0,
      width: Math.max(width, MIN_MARK_WIDTH),
      height: TIMELINE_HEIGHT,
    };
    createSvg("rect", { class: `event ${kind}`, ...box }, svg);
  }

  const lags = snapshotTimes.map((_, snapshot) => meanLag(recording, snapshot));
  const maxLag = Math.max(...lags, 1);
  const toY = (lag) => TIMELINE_HEIGHT - 2 - (lag / maxLag) * (TIMELINE_HEIGHT - 10);
  const points = snapshotTimes.map(
    (time, i) => `${toX(time).toFixed(1)} ${toY(lags[i]).toFixed(1)}`,
  );
  const outline = `M0 ${TIMELINE_HEIGHT}L${points.join("L")}L${TIMELINE_WIDTH} ${TIMELINE_HEIGHT}Z`;
  createSvg("path", { class: "behind", d: outline }, svg);
  container.append(svg);

  let nextFreePosition = -1;
  for (const fault of [...faults].sort(byStart)) {
    const position = fault.from / duration;
    if (position < nextFreePosition) continue;
    const label = document.createElement("span");
    label.textContent = faultLabel(fault);
    label.style.left = `${position * 100}%`;
    container.append(label);
    nextFreePosition = position + MIN_LABEL_DISTANCE;
  }
}
