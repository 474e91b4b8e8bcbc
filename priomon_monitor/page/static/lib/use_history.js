// Fetches the history of a machine or check for its charts.

import { useMemo } from "./preact.js";
import { useApi } from "./use_api.js";

const POINTS = 240;

/**
 * The `seconds` before the Unix time `until`. If that is null, the period follows the present.
 * @typedef {{ seconds: number, until: number | null }} Period
 */

/**
 * Return the query that requests a period from the agent.
 * @param {Period} period
 */
export const periodQuery = ({ seconds, until }) =>
  until ? `seconds=${seconds}&until=${until}` : `seconds=${seconds}`;

/** @typedef {{ times: number[], metrics: Record<string, Series> }} History */

/**
 * Return the index of the first time that has a value, or -1.
 * @param {History} history
 */
function firstIndex({ times, metrics }) {
  const all = Object.values(metrics);
  return times.findIndex((_, index) => all.some(({ mean }) => mean[index] !== null));
}

/**
 * Return the history from its first value on, so that a short one fills the width of its charts.
 * @param {History} history
 */
function trim(history) {
  const first = firstIndex(history);
  if (first < 0) return undefined;
  const metrics = Object.entries(history.metrics).map(([name, { mean, low, high }]) => [
    name,
    { mean: mean.slice(first), low: low.slice(first), high: high.slice(first) },
  ]);
  return /** @type {History} */ ({
    times: history.times.slice(first),
    metrics: Object.fromEntries(metrics),
  });
}

/**
 * Return the values, events and gaps of a period at `path`, or nothing if that is null.
 * @param {string | null} path
 * @param {Period} period
 * @returns {{ history?: History, errorBounds: Record<string, Json>, events: Json[], gaps: Json[], error?: string }}
 */
export function useHistory(path, { seconds: span, until }) {
  const query = (/** @type {number} */ seconds) =>
    `${path}?${periodQuery({ seconds, until })}&points=${POINTS}`;
  const refreshSeconds = Math.max(10, span / 2880);
  const { data: whole, error } = useApi(path && query(span), refreshSeconds);

  // If most of the period has no values, fetch the rest in more detail. Halving the period keeps
  // the request the same from one refresh to the next.
  let shorter = span;
  if (whole && !until && Object.keys(whole.metrics).length) {
    const filled = (span * (whole.times.length - firstIndex(whole) + 1)) / whole.times.length;
    while (shorter / 2 > filled) shorter /= 2;
  }
  const { data: detailed } = useApi(shorter < span ? query(shorter) : null, 10);

  const best = detailed ?? whole;
  const history = useMemo(() => best && (until ? best : trim(best)), [best, until]);
  const { events = [], gaps = [] } = whole ?? {};
  return { history, errorBounds: best?.error_bounds ?? {}, events, gaps, error };
}
