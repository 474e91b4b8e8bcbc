// The period that a view's charts show, and the controls that move and narrow it.

import { agentTime } from "../lib/cluster.js";
import { DAY_SECONDS, formatLength, formatTime } from "../lib/format.js";
import { html } from "../lib/preact.js";
import { setOptions, useRoute } from "../lib/router.js";
import { Button, Choice } from "./button.js";

/** @type {[string, string][]} */
const SPANS = [
  ["3600", "Hour"],
  ["86400", "Day"],
  ["604800", "Week"],
  ["2592000", "Month"],
];
const MIN_SECONDS = 60;
const MAX_SECONDS = 365 * DAY_SECONDS;
const MIN_CONTEXT_SECONDS = 600; // before and after an incident
const MIN_FILLED_SHARE = 0.95; // of a period; the heading says so if the charts show less
const CLOCK_MARGIN_SECONDS = 5; // the agent refuses a period that ends in its future

/** @typedef {import("../lib/use_history.js").Period} Period */

/**
 * Return the nearest period that the charts can show.
 * @param {number} seconds
 * @param {number} until
 * @returns {Period}
 */
function limitPeriod(seconds, until) {
  const isPast = until >= 1 && until < agentTime() - CLOCK_MARGIN_SECONDS;
  return {
    seconds: Math.round(Math.min(Math.max(seconds, MIN_SECONDS), MAX_SECONDS)),
    until: isPast ? Math.round(until) : null,
  };
}

/** @param {Period} period */
const toOptions = ({ seconds, until }) => ({ span: `${seconds}`, until: `${until ?? ""}` });

/**
 * Return a view's fragment with the period around an incident.
 * @param {string} hash
 * @param {Incident} incident
 */
export function hashAround(hash, { started, ended }) {
  const now = agentTime();
  const context = Math.max(((ended ?? now) - started) / 2, MIN_CONTEXT_SECONDS);
  const end = Math.min((ended ?? now) + context, now);
  const options = Object.entries(toOptions(limitPeriod(end - started + context, end)));
  return `${hash}&${new URLSearchParams(options.filter(([, value]) => value))}`;
}

/**
 * Show the charts from one Unix time to another.
 * @param {number} since
 * @param {number} until
 */
export function showPeriod(since, until) {
  setOptions(toOptions(limitPeriod(until - since, until)));
}

/** Return the period of the view's charts. */
export function usePeriod(initialSeconds = 3600) {
  const route = useRoute();
  return limitPeriod(Number(route.get("span")) || initialSeconds, Number(route.get("until")));
}

/**
 * The heading of a view's charts, with the controls of their period. `start` is the time at which
 * the charts begin.
 * @param {{ title: string, period: Period, start?: number }} props
 */
export function PeriodToolbar({ title, period, start = 0 }) {
  const { seconds, until } = period;
  const now = agentTime();
  const end = until ?? now;
  const move = (/** @type {number} */ share) =>
    showPeriod(end + (share - 1) * seconds, end + share * seconds);
  const resize = (/** @type {number} */ length) => {
    const newEnd = until ? until + (length - seconds) / 2 : now; // around the middle, or up to now
    showPeriod(newEnd - length, newEnd);
  };
  const choose = (/** @type {string} */ length) => showPeriod(now - Number(length), now);
  let label = `last ${formatLength(seconds)}`;
  if (until) label = `${formatTime(until - seconds, now)} to ${formatTime(until, now)}`;
  else if (now - start < MIN_FILLED_SHARE * seconds)
    label += `, recorded since ${formatTime(start, now)}`;
  return html`
    <div class="toolbar period">
      <h2>${title} <small>${label}</small></h2>
      <div class="actions">
        <${Button} icon="back" aria-label="Earlier" title="Earlier" onClick=${() => move(-0.5)} />
        <${Button} icon="zoomOut" aria-label="Zoom out" title="Zoom out"
          disabled=${seconds >= MAX_SECONDS} onClick=${() => resize(seconds * 2)} />
        <${Button} icon="zoomIn" aria-label="Zoom in" title="Zoom in, or drag across a chart"
          disabled=${seconds <= MIN_SECONDS} onClick=${() => resize(seconds / 2)} />
        <${Button} icon="next" aria-label="Later" title="Later" disabled=${!until} onClick=${() => move(0.5)} />
      </div>
      <${Choice} label="Period" options=${SPANS} value=${until ? "" : `${seconds}`} onChange=${choose} />
    </div>`;
}
