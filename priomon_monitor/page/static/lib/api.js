// Requests to the agent that served the page.

import { Store } from "./store.js";

const READ_TIMEOUT_MS = 30000;
export const LOGIN_ENDED = "your login has ended";

/** Counts the changes that the user has made, so that `useApi` can fetch their effects. */
export const changeCount = new Store(0);

/**
 * The outcome of a request. It has `result` or `error`. `field` is the key of the request's body
 * that caused the error, if the agent names one. `existing` is the item that an addition clashes with.
 * @typedef {{ result?: any, error?: string, status?: number, field?: string, existing?: any }} Outcome
 */

/**
 * Return the URL of an agent's path. It is relative to this script, because a proxy may serve the
 * page under a prefix.
 * @param {string} path
 */
export const agentUrl = (path) => new URL(`../../${path}`, import.meta.url).href;

/**
 * Encode a name as a path segment. Browsers resolve "." and ".." however they are encoded, so those
 * names get a trailing slash, which the agent removes.
 * @param {string} name
 */
export function pathSegment(name) {
  const isDotSegment = name === "." || name === "..";
  return encodeURIComponent(isDotSegment ? `${name}/` : name);
}

/**
 * @param {string} path
 * @param {RequestInit} options
 * @returns {Promise<Outcome>}
 */
async function request(path, options) {
  const response = await fetch(agentUrl(path), options).catch(() => null);
  if (!response) return { error: "the agent is not responding" };
  const { ok, status } = response;
  const body = await response.json().catch(() => null); // a proxy may respond with HTML
  if (ok && body) return { result: body };
  if (status === 401) return { error: LOGIN_ENDED, status };
  const error = body?.error ?? (ok ? "the response is not JSON" : `HTTP ${status}`);
  return { error, status, field: body?.field, existing: body?.existing };
}

/** @param {string} path */
export const get = (path) => request(path, { signal: AbortSignal.timeout(READ_TIMEOUT_MS) });

/**
 * Send a change.
 * @param {string} path
 * @param {Json} body
 */
export async function send(path, body, method = "POST") {
  const headers = { "content-type": "application/json" };
  const outcome = await request(path, { method, headers, body: JSON.stringify(body) });
  changeCount.set(changeCount.value + 1);
  return outcome;
}
