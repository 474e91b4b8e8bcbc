// Formatting of numbers, times and names.

const BYTE_PREFIXES = [[1e12, "T"], [1e9, "G"], [1e6, "M"], [1e3, "k"], [1, ""]];
const MAX_SYMBOL_LENGTH = 3; // a longer unit is a word, such as "jobs"
const CHECK_UNIT = "failing";
const DAY_SECONDS = 86400;
const WEEK_SECONDS = 7 * DAY_SECONDS;

// Format a size or a rate. Without `digits`, it is rounded to suit a value that keeps changing.
export function formatBytes(bytes, unit = "B", digits = 0) {
  const fits = ([factor]) => bytes >= factor * 0.9995; // 999.5 kB is rounded to 1 MB
  const [factor, prefix] = BYTE_PREFIXES.find(fits) ?? [1, ""];
  const scaled = bytes / factor;
  if (digits) return `${Number(scaled.toPrecision(digits))} ${prefix}${unit}`;
  const rounded = scaled < 10 ? Math.round(scaled * 10) / 10 : Math.round(scaled);
  return `${rounded} ${prefix}${unit}`;
}

// Return as many decimal places as the metric's error bound justifies.
function decimalPlaces(value, { bound, scale }) {
  if (scale === "log") return value < 10 ? 1 : 0;
  return Math.min(Math.max(-Math.floor(Math.log10(bound)), 0), 6);
}

// Format a value with its unit. The `compact` form omits a unit that is a word.
export function formatQuantity(value, metric, compact = false) {
  const { unit } = metric;
  if (unit.startsWith("B")) return formatBytes(value, unit);
  const number = value.toFixed(decimalPlaces(value, metric));
  if (unit === "%") return `${number}%`;
  if (compact && unit.length > MAX_SYMBOL_LENGTH) return number;
  return `${number} ${unit}`;
}

// Format a percentage with the same precision as alerts do.
export const formatPercent = (percent) => `${Math.round(percent * 10) / 10}%`;

// Format an uptime from 0 to 1, or null. It is rounded down, so that 100% means no downtime at all.
export function formatUptime(uptime) {
  if ((uptime ?? null) === null) return "–";
  return `${Math.floor(uptime * 1e4 + 1e-6) / 100}%`;
}

export function formatResponseTime(seconds) {
  if (seconds === null) return "–";
  if (seconds < 0.001) return "<1 ms";
  return seconds < 0.9995 ? `${Math.round(seconds * 1000)} ms` : `${seconds.toFixed(1)} s`;
}

// Format the space used on a file system, such as "1.2 TB of 4 TB".
export function formatUsage({ used_bytes: used, size_bytes: size }) {
  return `${formatBytes(used)} of ${formatBytes(size)}`;
}

// Format a value like `formatQuantity`, but the result of a check as a word.
export function formatReading(value, metric, compact = false) {
  if (metric.unit === CHECK_UNIT) return value ? "failing" : "ok";
  return formatQuantity(value, metric, compact);
}

// Return whether a [value, low, high] has an error bound. The result of a check is exact.
export const hasErrorBound = ([, low], metric) => low !== null && metric.unit !== CHECK_UNIT;

// Format the error bound of a [value, low, high], such as "between 1.2 and 1.8 MB/s".
export function formatInterval([, low, high], metric) {
  const from = formatQuantity(low, metric);
  const to = formatQuantity(high, metric);
  const [fromNumber, fromUnit] = from.split(" ");
  const hasSameUnit = fromUnit === to.split(" ")[1];
  return `between ${hasSameUnit ? fromNumber : from} and ${to}`;
}

// Return a node's tags as strings such as "role=db".
export const formatTags = ({ tags }) => Object.entries(tags).map((pair) => pair.join("="));

export function formatDuration(seconds) {
  if (seconds < 90) return `${Math.max(Math.floor(seconds), 0)} s`;
  if (seconds < 90 * 60) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 2 * DAY_SECONDS) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / DAY_SECONDS)} days`;
}

// Format a setting, which must not be rounded: 500 ms, 90 min, 60 h, 1 day.
export function formatExactDuration(seconds) {
  if (seconds === DAY_SECONDS) return "1 day";
  for (const [unit, length] of [["days", DAY_SECONDS], ["h", 3600], ["min", 60]]) {
    if (seconds && seconds % length === 0) return `${seconds / length} ${unit}`;
  }
  return seconds && seconds < 1 ? `${Number((seconds * 1000).toFixed(6))} ms` : `${seconds} s`;
}

function timeFormat(options) {
  const clock = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" };
  return new Intl.DateTimeFormat([], { ...clock, ...options });
}

const TIME_ONLY = timeFormat({});
const WITH_SECONDS = timeFormat({ second: "2-digit" });
const WITH_WEEKDAY = timeFormat({ weekday: "short" });
const WITH_DATE = timeFormat({ day: "numeric", month: "short" });

// Format a Unix time within the last `span` seconds, for labels that are `step` seconds apart.
export function formatTime(time, span, step = span / 10) {
  let format = TIME_ONLY;
  if (step < 60) format = WITH_SECONDS;
  else if (span > WEEK_SECONDS) format = WITH_DATE;
  else if (span > DAY_SECONDS) format = WITH_WEEKDAY;
  return format.format(time * 1000);
}

// Format a Unix time within the last day, with its weekday unless that is today.
export function formatRecentTime(time) {
  const isToday = new Date(time * 1000).getDay() === new Date().getDay();
  return (isToday ? TIME_ONLY : WITH_WEEKDAY).format(time * 1000);
}

// Turn a metric's name into a title: "cpu" becomes "CPU", and "disk_read" "Disk read".
export function metricTitle(name) {
  if (name === "disk") return "Disk I/O"; // "Disk" could be mistaken for storage
  const words = name
    .replaceAll("_", " ")
    .replace(/\b(cpu|gpu|io|ram)\b/g, (acronym) => acronym.toUpperCase());
  return words[0].toUpperCase() + words.slice(1);
}
