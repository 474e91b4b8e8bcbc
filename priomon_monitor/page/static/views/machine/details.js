// Details for experts: the evidence for a machine's state, its recent events, and the age and error
// bounds of its values. They are fetched only when the user unfolds them.

import { ErrorLine } from "../../components/text.js";
import { pathSegment } from "../../lib/api.js";
import { agentTime, secondsSince, useCluster } from "../../lib/cluster.js";
import {
  DAY_SECONDS,
  formatDuration,
  formatInterval,
  formatTime,
  metricTitle,
} from "../../lib/format.js";
import { html, useState } from "../../lib/preact.js";
import { useApi } from "../../lib/use_api.js";

/**
 * Turn a response of /v1/why into sentences that explain the machine's state.
 * @param {{ state: string, accusers?: Json[], contacts?: Json[], returns?: number, answers?: boolean, only_sends?: boolean }} why
 */
function explainState(why) {
  const { state, accusers = [], contacts = [], returns, answers } = why;
  const ago = (/** @type {number} */ seconds) => `${formatDuration(seconds)} ago`;
  const lines = [];
  if (answers) {
    lines.push("The machine responds, but PrioMon is not running on it.");
  } else if (accusers.length) {
    const names = new Intl.ListFormat("en").format(accusers.map(({ name }) => name));
    const recovery = state === "alive" ? ", but it has responded since" : "";
    lines.push(`${names} could not reach it ${ago(accusers[0].seconds_ago)}${recovery}.`);
  }
  if (why.only_sends) {
    lines.push("It sends, but does not answer, so look for a firewall or packet loss.");
  } else {
    for (const { path, seconds_ago: seconds } of contacts) {
      lines.push(`${path === "direct" ? "This machine" : path} reached it ${ago(seconds)}.`);
    }
  }
  if (returns) {
    lines.push(
      `It recently went down and came back ${returns === 1 ? "once" : `${returns} times`}.`,
    );
  }
  return lines;
}

/** @param {{ machine: Machine }} props */
function Content({ machine }) {
  const { metrics, has_history: hasHistory } = useCluster();
  const segment = pathSegment(machine.name);
  const why = useApi(machine.state === null ? null : `v1/why/${segment}`);
  const day = useApi(
    hasHistory ? `v1/history/${segment}?seconds=${DAY_SECONDS}&points=1&metric=cpu` : null,
    30,
  );
  const contacts = why.data ? explainState(why.data.why) : [];
  /** @type {Json[]} */
  const events = day.data?.events.toReversed() ?? [];
  const bounds = metrics.map((metric, index) => {
    const reading = machine.values[index];
    const bound = reading && formatInterval(reading, metric);
    return bound && html`<dt>${metricTitle(metric.name)}</dt><dd>${bound}</dd>`;
  });
  const { sampledAt } = machine;
  return html`
    <h3>Values</h3>
    <dl class="pairs">
      <dt>Sampled</dt><dd>${sampledAt === null ? "never" : `${formatDuration(secondsSince(sampledAt))} ago`}</dd>
      ${bounds}
    </dl>
    <${ErrorLine} prefix="Cannot load all details" error=${why.error ?? day.error} />
    ${contacts.length > 0 && html`<h3>Last contact</h3>${contacts.map((line) => html`<p>${line}</p>`)}`}
    ${
      events.length > 0 &&
      html`
        <h3>Events of the last 24 hours</h3>
        <ul class="entries">
          ${events.map(
            ({ unix_seconds: time, text }) =>
              html`<li><time>${formatTime(time, agentTime())}</time>${text}</li>`,
          )}
        </ul>`
    }`;
}

/** @param {{ machine: Machine }} props */
export function Details({ machine }) {
  const [isOpen, setOpen] = useState(false);
  const onToggle = (/** @type {{ target: HTMLDetailsElement }} */ { target }) =>
    setOpen(target.open);
  return html`
    <details id="details" class="card" onToggle=${onToggle}>
      <summary><b>Details</b></summary>
      ${isOpen && html`<${Content} machine=${machine} />`}
    </details>`;
}
