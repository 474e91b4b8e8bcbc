// The events of all machines and checks in a period, such as restarts, newest first.

import { useFold } from "../../components/fold.js";
import { Card } from "../../components/layout.js";
import { ErrorLine, Message } from "../../components/text.js";
import { agentTime, checkKey, useCluster } from "../../lib/cluster.js";
import { formatTime } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { machineHash } from "../../lib/router.js";
import { useApi } from "../../lib/use_api.js";
import { subjectHash } from "./incidents.js";

const EVENTS_AT_FIRST = 8;
const MAX_NAMES = 3; // per event

/** @typedef {{ unix_seconds: number, kind: string, nodes: string[], subject?: Subject, text: string }} PastEvent */

/**
 * An event of machines has their names and the rest of a sentence. Others have a whole sentence.
 * Whatever has been removed gets no link.
 * @param {PastEvent} event
 * @param {Cluster} cluster
 */
function describeEvent({ kind, nodes, subject, text }, { machines, checks }) {
  const message = html`<${Message} text=${text} />`;
  if (!nodes.length) {
    if (!subject || !checks.has(checkKey(subject))) return message;
    return html`<a class="sentence" href=${subjectHash(subject)}>${message}</a>`;
  }
  const links = nodes.slice(0, MAX_NAMES).map((name, index) => {
    const separator = index === nodes.length - 1 ? " and " : ", ";
    const link = machines.has(name) ? html`<a href=${machineHash(name)}>${name}</a>` : name;
    return html`${index > 0 && separator}${link}`;
  });
  const others = nodes.length > MAX_NAMES && ` and ${nodes.length - MAX_NAMES} more`;
  // The text of an alert has a subject of its own, as in "memory is 96% full".
  return html`${links}${others}${kind === "alert" && ":"} ${message}`;
}

/**
 * `query` selects the period, which begins at the Unix time `since`.
 * @param {{ query: string, since: number }} props
 */
export function Events({ query, since }) {
  const cluster = useCluster();
  const { data, error } = useApi(`v1/happened?${query}`, 15);
  /** @type {PastEvent[]} */
  const events = data?.events.toReversed() ?? [];
  const [shown, foldButton] = useFold(events, EVENTS_AT_FIRST);
  const items = shown.map(
    (event) => html`
      <li key="${event.unix_seconds} ${event.nodes[0]} ${event.text}">
        <time>${formatTime(event.unix_seconds, agentTime())}</time>
        <span class="text">${describeEvent(event, cluster)}</span>
      </li>`,
  );
  const isCutShort =
    events.length > 0 && data.since_unix_seconds > Math.max(since, data.oldest_unix_seconds) + 60;
  return html`
    <${Card} id="events" title="All events" aside=${foldButton}>
      <${ErrorLine} prefix="Cannot load them" error=${error} />
      ${data && (events.length ? html`<ul class="entries">${items}</ul>` : html`<p class="empty">No events were recorded.</p>`)}
      ${isCutShort && html`<p class="note">This list begins at ${formatTime(data.since_unix_seconds, agentTime())}.</p>`}
    <//>`;
}
