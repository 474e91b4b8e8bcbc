// Formats numbers, times and updates for display.

const SI_PREFIXES = [
  [1e12, "T"],
  [1e9, "G"],
  [1e6, "M"],
  [1e3, "k"],
  [1, ""],
];
const NO_BREAK_SPACE = "\u00a0";

// Format a count with its noun, such as "1,000 machines".
function formatCount(count, noun) {
  return `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;
}

function formatSeconds(time) {
  if (time === 0) return "0 s";
  if (time < 0.995) return `${time.toFixed(2)} s`;
  if (time < 9.95) return `${time.toFixed(1)} s`;
  return `${time.toFixed(0)} s`;
}

// Format a time with the three digits that a report has.
const formatResult = (time) => `${Number(time.toPrecision(3))} s`;

// Format a metric's value with its unit, using only the digits that its error bound justifies.
function formatValue(value, metric) {
  const { unit, bound, scale, floor } = metric;
  if (scale === "log" && value < floor)
    return `below ${formatValue(floor, { ...metric, floor: 0 })}`;
  if (unit.startsWith("B")) {
    const [factor, prefix] = SI_PREFIXES.find(([factor]) => value >= factor) ?? [1, ""];
    const scaled = value / factor;
    const rounded = scaled < 10 ? Math.round(scaled * 10) / 10 : Math.round(scaled);
    return `${rounded}${NO_BREAK_SPACE}${prefix}${unit}`;
  }
  let digits = clamp(-Math.floor(Math.log10(bound)), 0, 6);
  if (scale === "log") digits = value < 10 ? 1 : 0;
  const separator = unit === "%" ? "" : NO_BREAK_SPACE;
  return `${value.toFixed(digits)}${separator}${unit}`;
}

function formatLevel(recording, level, metric) {
  return formatValue(recording.toValue(level, metric), metric);
}

// Describe an update by the metric that changed most. Return the metric's index, the change in
// levels, and a text such as "cpu 71%".
function describeUpdate(recording, track, version) {
  const changes = recording.metrics.map((_, metric) => {
    const level = recording.publishedLevel(track, version, metric);
    if (level === NO_LEVEL) return -1;
    const previous = version > 1 ? recording.publishedLevel(track, version - 1, metric) : NO_LEVEL;
    return Math.abs(previous === NO_LEVEL ? level : level - previous);
  });
  const index = changes.indexOf(Math.max(...changes));
  const metric = recording.metrics[index];
  const value = formatLevel(recording, recording.publishedLevel(track, version, index), metric);
  return { metric: index, change: changes[index], text: `${metric.name} ${value}` };
}

// Name one or two nodes, or count them if there are more.
function formatNodes(recording, nodes) {
  if (nodes.length > 2) return formatCount(nodes.length, "machine");
  return nodes.map((node) => recording.names[node]).join(" and ");
}
