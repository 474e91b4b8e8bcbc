// The state and uptime of a check, as the table of checks and the view of one check show them.

import { make } from "./elements.js";
import { formatDuration, formatUptime } from "./format.js";

// In the order in which checks are listed.
export const STATES = {
  down: { label: "Down", severity: "bad" },
  warning: { label: "Warning", severity: "warn" },
  unknown: { label: "Unknown", severity: "gone" },
  up: { label: "Up", severity: "fine" },
  paused: { label: "Paused", severity: "gone" },
};
export const UPTIME_PERIODS = [
  { key: "1d", label: "1 day" },
  { key: "30d", label: "30 days" },
  { key: "90d", label: "90 days" },
];

const NEGLIGIBLE_SHARE = 0.01;
const DAYS = 30;
const DAY_MS = 86400e3;
const MIN_FINE_UPTIME = 0.999; // about 90 s of downtime in a day
const MIN_WARN_UPTIME = 0.95;
const UTC_DATE = new Intl.DateTimeFormat([], { day: "numeric", month: "short", timeZone: "UTC" });

// Describe a check or one machine's result, such as "Down: HTTP 502".
export function describeState({ state, reason }) {
  const { label } = STATES[state];
  return reason ? `${label}: ${reason}` : label;
}

// Return the symbol for the state of a check or health item. Its shape differs for each state.
export function stateMark(state) {
  const mark = make("span", { className: "state", ariaHidden: "true" });
  mark.dataset.state = state;
  return mark;
}

// Return the texts for a check's uptime in each period, and for the time that it is based on. A
// period that adds nothing to a shorter one has no figure, so a new check claims none for 90 days.
export function describeUptimes({ uptime, observed_seconds: observed }) {
  return UPTIME_PERIODS.map(({ key }, index) => {
    const shorter = index ? observed[UPTIME_PERIODS[index - 1].key] : 0;
    return observed[key] > shorter * (1 + NEGLIGIBLE_SHARE)
      ? { figure: formatUptime(uptime[key]), basis: `${formatDuration(observed[key])} observed` }
      : { figure: formatUptime(null), basis: "" };
  });
}

function daySeverity(uptime) {
  if (uptime === null) return "gone";
  if (uptime >= MIN_FINE_UPTIME) return "fine";
  return uptime >= MIN_WARN_UPTIME ? "warn" : "bad";
}

// One bar per day. A day with downtime has a colour and a taller bar.
export class DailyBars {
  constructor() {
    const bars = Array.from({ length: DAYS }, () => make("i"));
    this.element = make("div", { className: "daily", role: "img" }, ...bars);
  }

  // `days` has the uptime of each day in UTC, or null if it is unknown. The last one is today.
  show(days) {
    const outages = [];
    [...this.element.children].forEach((bar, index) => {
      const daysAgo = DAYS - 1 - index;
      const uptime = days[days.length - 1 - daysAgo] ?? null;
      const date = UTC_DATE.format(Date.now() - daysAgo * DAY_MS);
      bar.className = daySeverity(uptime);
      bar.title = `${date}: ${uptime === null ? "no data" : formatUptime(uptime)}`;
      if (uptime !== null && uptime < MIN_FINE_UPTIME) outages.push(bar.title);
    });
    this.element.ariaLabel = outages.length
      ? `Days with downtime: ${outages.join(", ")}`
      : "No days with downtime";
  }
}
