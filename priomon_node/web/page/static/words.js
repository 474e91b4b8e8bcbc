// Numbers, times and names as people read them.

const PREFIXES = [[1e12, "T"], [1e9, "G"], [1e6, "M"], [1e3, "k"], [1, ""]];
const LONGEST_SIGN = 3; // a longer unit is a word, such as "jobs"

// A value with its unit, in no more digits than its metric is exact to. A `brief` one is without a unit that is a word.
export function quantity(value, { unit, bound, scale }, brief = false) {
  if (unit.startsWith("B")) {
    const [size, prefix] = PREFIXES.find(([least]) => value >= least) ?? [1, ""];
    const short = value / size;
    return `${short < 10 ? Math.round(short * 10) / 10 : Math.round(short)} ${prefix}${unit}`;
  }
  const digits = scale === "log" ? (value < 10 ? 1 : 0) : Math.min(Math.max(-Math.floor(Math.log10(bound)), 0), 6);
  return value.toFixed(digits) + (brief && unit.length > LONGEST_SIGN ? "" : ` ${unit}`);
}

export const percentage = (percent) => `${Math.round(percent * 10) / 10} %`; // as in alerts

// Describe the space used on a file system, such as "1.2 TB of 4 TB".
export const usage = ({ used_bytes: used, size_bytes: size }) =>
  [used, size].map((bytes) => quantity(bytes, { unit: "B", scale: "log" })).join(" of ");

// A value for people, who want to know of a check whether it works.
export const reading = (value, metric) => (metric.unit === "failing" ? (value ? "fails" : "works") : quantity(value, metric));

// Where the true value lies, of a [value, low, high].
export function between([, low, high], metric) {
  const [from, to] = [low, high].map((end) => quantity(end, metric).split(" "));
  return `between ${from[1] === to[1] ? from[0] : from.join(" ")} and ${to.join(" ")}`;
}

// What people call a machine, such as role=db.
export const tagsOf = ({ tags }) => Object.entries(tags).map((pair) => pair.join("="));

export function duration(seconds) {
  for (const [size, unit, most] of [[1, "s", 90], [60, "min", 90], [3600, "h", 48]]) {
    if (seconds < size * most) return `${Math.max(Math.floor(seconds / size), 0)} ${unit}`;
  }
  return `${Math.floor(seconds / 86400)} days`;
}

const hour = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" };
const format = (more) => new Intl.DateTimeFormat([], { ...hour, ...more });
const [exact, usual, early, long] = [{ second: "2-digit" }, {}, { weekday: "short" }, { day: "numeric", month: "short" }].map(format);

// A time in Unix seconds, one of the last `span` seconds; `step` is how far it is from the next one that is shown.
export const moment = (time, span, step = span / 10) =>
  (step < 60 ? exact : span > 604800 ? long : span > 86400 ? early : usual).format(time * 1000);

// A time of the last day in Unix seconds, with its weekday if that was not today.
export const clock = (time) => moment(time, new Date(time * 1000).getDay() === new Date().getDay() ? 3600 : 86401, 60);

// A metric's name as a title: cpu is CPU, disk_read is Disk read.
export function title(name) {
  if (name === "disk") return "Disk I/O"; // beside the storage
  const words = name.replaceAll("_", " ").replace(/\b(cpu|gpu|io|ram)\b/g, (word) => word.toUpperCase());
  return words[0].toUpperCase() + words.slice(1);
}
