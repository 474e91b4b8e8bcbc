// Receives live updates from the agent that served the page.
//
// Updates arrive as server-sent events. If a proxy blocks those, the page polls instead. If the
// agent goes down, the browser is sent to another agent, with a ticket that keeps it logged in.

import { agentUrl } from "./api.js";

const STREAM_TIMEOUT_MS = 2000; // the agent sends an update every second
const FAILOVER_DELAY_MS = 5000; // lets an agent restart without losing its viewers
const RECONNECT_MS = 1000;
const HEALTH_TIMEOUT_MS = 700;
const HIDDEN_REFRESH_MS = 15000;
const MAX_STREAM_FAILURES = 3; // with a healthy agent, before the page falls back to polling
const POLL_MS = 2000;
const POLL_TIMEOUT_MS = 10000;

/**
 * @typedef {object} Listener
 * @property {(update: Json) => void} onUpdate Gets every update.
 * @property {(seconds: number, reason: string) => void} onLost Called while none arrive, with the
 *   age of the last one.
 * @property {() => string[]} fallbackOrigins Returns the other agents that could serve the page.
 */

/**
 * Return the origin of a health check's URL. Rejects unless the agent there is healthy.
 * @param {string} url
 * @param {number} timeout In milliseconds.
 */
async function checkHealth(url, timeout) {
  const signal = AbortSignal.timeout(timeout);
  const response = await fetch(url, { signal, cache: "no-store" });
  if (!response.ok) throw new Error(`HTTP ${response.status}`);
  return new URL(url).origin;
}

export class Connection {
  #listener;
  /** @type {EventSource | null} */
  #stream = null;
  #timer = 0;
  #ticket = "";
  #streamFailures = 0;
  #lastUpdate = performance.now();

  /** @param {Listener} listener */
  constructor(listener) {
    this.#listener = listener;
    // Browsers allow six connections per server, so a hidden tab keeps none open. It connects
    // briefly now and then to update its title.
    document.addEventListener("visibilitychange", () => this.#connect());
    this.#connect();
  }

  /**
   * @param {() => void} action
   * @param {number} milliseconds
   */
  #schedule(action, milliseconds) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(action, milliseconds);
  }

  #disconnect() {
    this.#stream?.close();
    this.#stream = null;
  }

  /** @param {Json} update */
  #receive(update) {
    this.#lastUpdate = performance.now();
    this.#ticket = update.ticket;
    this.#listener.onUpdate(update);
  }

  /** @param {string} reason */
  #reportLoss(reason) {
    this.#listener.onLost((performance.now() - this.#lastUpdate) / 1000, reason);
  }

  #connect() {
    this.#disconnect();
    if (this.#streamFailures >= MAX_STREAM_FAILURES) {
      this.#poll();
      return;
    }
    const stream = new EventSource(agentUrl("v1/live"));
    this.#stream = stream;
    const recover = () => {
      if (this.#stream === stream) this.#recover();
    };
    stream.onerror = recover;
    this.#schedule(recover, STREAM_TIMEOUT_MS);
    stream.addEventListener("news", (event) => {
      this.#streamFailures = 0;
      this.#receive(JSON.parse(event.data));
      if (document.hidden) {
        this.#disconnect();
        this.#schedule(() => this.#connect(), HIDDEN_REFRESH_MS);
      } else {
        this.#schedule(recover, STREAM_TIMEOUT_MS);
      }
    });
  }

  /** Fetch one update. Unlike a failed stream, a failed request reveals why the agent refused. */
  async #poll() {
    clearTimeout(this.#timer);
    const signal = AbortSignal.timeout(POLL_TIMEOUT_MS);
    const response = await fetch(agentUrl("v1/live?once"), { signal }).catch(() => null);
    const body = await response?.json().catch(() => null); // a proxy may respond with HTML
    if (response?.status === 401)
      location.reload(); // shows the login form
    else if (response?.ok && body) this.#receive(body);
    else if (response && !response.ok) this.#reportLoss(body?.error ?? `HTTP ${response.status}`);
    else this.#reportLoss("No updates are arriving from this machine");

    if (!response) {
      this.#recover();
      return;
    }
    this.#schedule(() => this.#connect(), document.hidden ? HIDDEN_REFRESH_MS : POLL_MS);
  }

  /** Reconnect if the agent is healthy. Otherwise go to the first other agent that responds. */
  async #recover(timeout = HEALTH_TIMEOUT_MS) {
    this.#disconnect();
    const origins = this.#listener.fallbackOrigins();
    const checks = origins.map((origin) => checkHealth(`${origin}/healthz`, timeout));
    const firstHealthy = Promise.any(checks).catch(() => null);
    if (await checkHealth(agentUrl("healthz"), timeout).catch(() => null)) {
      this.#streamFailures += 1;
      this.#schedule(() => this.#connect(), RECONNECT_MS);
      return;
    }
    const fallback = await firstHealthy;
    if (fallback === null) {
      this.#reportLoss("This machine is not responding, and your browser reaches no other");
    } else if (performance.now() - this.#lastUpdate > FAILOVER_DELAY_MS) {
      const path = this.#ticket ? `login?ticket=${this.#ticket}` : "";
      location.replace(`${fallback}/${path}${location.hash}`);
      return;
    }
    // If no agent answers in time, the line or the agent may just be slow.
    const next = fallback === null ? Math.min(2 * timeout, POLL_TIMEOUT_MS) : timeout;
    this.#schedule(() => this.#recover(next), RECONNECT_MS);
  }
}
