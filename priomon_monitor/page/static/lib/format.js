// Formatting of numbers, times and names.

/** @type {[number, string][]} */
const BYTE_PREFIXES = [
  [1e12, "T"],
  [1e9, "G"],
  [1e6, "M"],
  [1e3, "k"],
  [1, ""],
];
const MAX_SYMBOL_LENGTH = 3; // a longer unit is a word, such as "jobs"
export const CHECK_UNIT = "failing";
export const DAY_SECONDS = 86400;

/**
 * Format a size or a rate. Without `digits`, it is rounded to suit a value that keeps changing.
 * @param {number} bytes
 */
export function formatBytes(bytes, unit = "B", digits = 0) {
  // 999.5 kB is rounded to 1 MB.
  const [factor, prefix] = BYTE_PREFIXES.find(([each]) => bytes >= each * 0.9995) ?? [1, ""];
  const scaled = bytes / factor;
  if (digits) return `${Number(scaled.toPrecision(digits))} ${prefix}${unit}`;
  const rounded = scaled < 10 ? Math.round(scaled * 10) / 10 : Math.round(scaled);
  return `${rounded} ${prefix}${unit}`;
}

/**
 * Return as many decimal places as the metric's error bound justifies.
 * @param {number} value
 * @param {Metric} metric
 */
function decimalPlaces(value, { bound, scale }) {
  if (scale === "log") return value < 10 ? 1 : 0;
  return Math.min(Math.max(-Math.floor(Math.log10(bound)), 0), 6);
}

/**
 * Format a value with its unit. The `compact` form omits a unit that is a word.
 * @param {number} value
 * @param {Metric} metric
 */
export function formatQuantity(value, metric, compact = false) {
  const { unit } = metric;
  if (unit.startsWith("B")) return formatBytes(value, unit);
  const number = value.toFixed(decimalPlaces(value, metric));
  if (unit === "%") return `${number}%`;
  if (compact && unit.length > MAX_SYMBOL_LENGTH) return number;
  return `${number} ${unit}`;
}

/**
 * Format a percentage with the same precision as alerts do.
 * @param {number} percent
 */
export const formatPercent = (percent) => `${Math.round(percent * 10) / 10}%`;

/**
 * Format an uptime from 0 to 1, or null. It is rounded down, so that 100% means no downtime at all.
 * @param {number | null} uptime
 */
export function formatUptime(uptime) {
  if (uptime === null) return "–";
  return `${Math.floor(uptime * 1e4 + 1e-6) / 100}%`;
}

/** @param {number | null} seconds */
export function formatResponseTime(seconds) {
  if (seconds === null) return "–";
  if (seconds < 0.001) return "<1 ms";
  return seconds < 0.9995 ? `${Math.round(seconds * 1000)} ms` : `${seconds.toFixed(1)} s`;
}

/**
 * Format the space used on a file system, such as "1.2 TB of 4 TB".
 * @param {FileSystemUsage} filesystem
 */
export function formatUsage({ used_bytes: used, size_bytes: size }) {
  return `${formatBytes(used)} of ${formatBytes(size)}`;
}

/**
 * Format a value like `formatQuantity`, but the result of a check as a word.
 * @param {number} value
 * @param {Metric} metric
 */
export function formatReading(value, metric, compact = false) {
  if (metric.unit === CHECK_UNIT) return value ? "failing" : "ok";
  return formatQuantity(value, metric, compact);
}

/**
 * Format the latest reading of a metric. On a logarithmic scale, 0 stands for any small amount.
 * @param {Reading} reading
 * @param {Metric} metric
 */
export function formatLatest([value, , high], metric, compact = false) {
  const isSmall = value === 0 && metric.scale === "log" && high !== null;
  return isSmall
    ? `<${formatQuantity(high, metric, compact)}`
    : formatReading(value, metric, compact);
}

/**
 * Round a value to the digits that `formatQuantity` shows, in a chosen direction.
 * @param {number} value
 * @param {Metric} metric
 * @param {(steps: number) => number} round
 */
function roundAsShown(value, metric, round) {
  let step = 10 ** -decimalPlaces(value, metric);
  if (metric.unit.startsWith("B")) {
    const [factor] = BYTE_PREFIXES.find(([each]) => value >= each) ?? [1];
    step = value < 10 * factor ? factor / 10 : factor;
  }
  // Twelve digits leave out the error of floating-point arithmetic.
  return round(Number((value / step).toPrecision(12))) * step;
}

/**
 * Format the error bound of a reading, such as "between 1.2 and 1.8 MB/s", or "" if it has none.
 * @param {Reading} reading
 * @param {Metric} metric
 */
export function formatInterval([, low, high], metric) {
  if (low === null || high === null || metric.unit === CHECK_UNIT) return "";
  const from = formatQuantity(roundAsShown(low, metric, Math.floor), metric);
  const to = formatQuantity(roundAsShown(high, metric, Math.ceil), metric);
  const [fromNumber, fromUnit] = from.split(" ");
  const hasSameUnit = fromUnit === to.split(" ")[1];
  return `between ${hasSameUnit ? fromNumber : from} and ${to}`;
}

/**
 * Return a node's tags as strings such as "role=db".
 * @param {Machine} machine
 */
export const formatTags = ({ tags }) => Object.entries(tags).map((pair) => pair.join("="));

/**
 * Format a duration as the agent does, because its texts appear next to the page's own.
 * @param {number} seconds
 */
export function formatDuration(seconds) {
  if (seconds < 90) return `${Math.max(Math.round(seconds), 0)} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  if (seconds < 2 * DAY_SECONDS) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / DAY_SECONDS)} days`;
}

/**
 * Format a duration that no longer changes, in up to two units, such as "2 min 10 s".
 * @param {number} seconds
 */
export function formatLength(seconds) {
  const units = Object.entries({ d: DAY_SECONDS, h: 3600, min: 60, s: 1 });
  const index = units.findIndex(([, length]) => seconds >= length);
  if (index < 0) return "<1 s";
  const [[unit, length], [smallerUnit, smallerLength] = ["", Infinity]] = units.slice(index);
  const rest = Math.floor((seconds % length) / smallerLength);
  return `${Math.floor(seconds / length)} ${unit}${rest ? ` ${rest} ${smallerUnit}` : ""}`;
}

/**
 * Format a label of a chart's axis. It is a round number, so it keeps all its digits.
 * @param {number} value
 * @param {string} unit
 */
export function formatTick(value, unit) {
  if (unit.startsWith("B")) return formatBytes(value, unit, 3);
  const number = Number(value.toPrecision(6));
  if (unit === "%") return `${number}%`;
  return unit.length > MAX_SYMBOL_LENGTH ? `${number}` : `${number} ${unit}`;
}

/**
 * Format a setting, which must not be rounded: 500 ms, 90 min, 60 h, 1 day.
 * @param {number} seconds
 */
export function formatExactDuration(seconds) {
  if (seconds === DAY_SECONDS) return "1 day";
  for (const [unit, length] of Object.entries({ days: DAY_SECONDS, h: 3600, min: 60 })) {
    if (seconds && seconds % length === 0) return `${seconds / length} ${unit}`;
  }
  return seconds && seconds < 1 ? `${Number((seconds * 1000).toFixed(6))} ms` : `${seconds} s`;
}

/**
 * Return a formatter that is created on first use, because that takes several milliseconds.
 * @param {Intl.DateTimeFormatOptions} options
 */
function timeFormat(options) {
  /** @type {Intl.DateTimeFormat | undefined} */
  let format;
  return (/** @type {number} */ time) => {
    format ??= new Intl.DateTimeFormat([], { hourCycle: "h23", ...options });
    return format.format(time * 1000);
  };
}

const CLOCK = /** @type {const} */ ({ hour: "2-digit", minute: "2-digit" });
const TIME_ONLY = timeFormat(CLOCK);
const WITH_SECONDS = timeFormat({ ...CLOCK, second: "2-digit" });
const WITH_WEEKDAY = timeFormat({ ...CLOCK, weekday: "short" });
const WITH_DATE = timeFormat({ ...CLOCK, day: "numeric", month: "short" });

export const formatDate = timeFormat({ day: "numeric", month: "short" });
export const formatUtcDate = timeFormat({ day: "numeric", month: "short", timeZone: "UTC" });
export const formatFullDate = timeFormat({ dateStyle: "medium" });

/**
 * Format a Unix time on an axis whose labels are `step` seconds apart.
 * @param {number} time
 * @param {number} step
 */
export function formatAxisTime(time, step) {
  if (step < 60) return WITH_SECONDS(time);
  return step < DAY_SECONDS ? TIME_ONLY(time) : formatDate(time);
}

/**
 * Format a Unix time with as much of its date as is needed at the Unix time `now`.
 * @param {number} time
 * @param {number} now
 */
export function formatTime(time, now) {
  const isSameDay = new Date(time * 1000).toDateString() === new Date(now * 1000).toDateString();
  if (isSameDay) return TIME_ONLY(time);
  return Math.abs(now - time) < 6 * DAY_SECONDS ? WITH_WEEKDAY(time) : WITH_DATE(time);
}

/**
 * Format a Unix time as "3 h ago" or "in 5 min".
 * @param {number} time
 * @param {number} now
 */
export function formatRelativeTime(time, now) {
  return time > now ? `in ${formatDuration(time - now)}` : `${formatDuration(now - time)} ago`;
}

/**
 * Format a number with its noun, such as "1 core" or "4 cores".
 * @param {number} count
 * @param {string} noun
 */
export const formatCount = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

/** Compare two names, so that web-2 comes before web-10. */
export const compareNames = new Intl.Collator(undefined, { numeric: true }).compare;

/**
 * Turn a metric's name into a title: "cpu" becomes "CPU", and "disk_read" "Disk read".
 * @param {string} name
 */
export function metricTitle(name) {
  if (name === "disk") return "Disk I/O"; // "Disk" could be mistaken for storage
  const words = name
    .replaceAll("_", " ")
    .replace(/\b(cpu|gpu|io|ram)\b/g, (acronym) => acronym.toUpperCase());
  return words[0].toUpperCase() + words.slice(1);
}
