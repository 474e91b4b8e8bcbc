// The dialogs that pause or remove a check or heartbeat, and remove a machine.

import { ConfirmDialog } from "../components/dialog.js";
import { shellQuote } from "../components/text.js";
import { pathSegment, send } from "../lib/api.js";
import { html } from "../lib/preact.js";
import { navigate, pageHash } from "../lib/router.js";
import { isJob } from "../lib/states.js";

/**
 * Remove what is at an API path, and go to a page if that succeeds.
 * @param {string} path
 * @param {string} page
 */
async function remove(path, page) {
  const outcome = await send(path, {}, "DELETE");
  if (!outcome.error) navigate(pageHash(page));
  return outcome;
}

/** @param {Check} check */
const commandFor = (check) => `priomon ${isJob(check) ? "heartbeat" : "check"}`;

/** @param {{ name: string }} props */
export function RemoveMachineDialog({ name }) {
  return html`
    <${ConfirmDialog} title="Remove ${name}?" action="Remove ${name}"
      command="priomon forget ${shellQuote(name)}"
      onConfirm=${() => remove(`v1/nodes/${pathSegment(name)}`, "overview")}>
      <p>Remove a machine that is gone for good. If its agent starts again, it rejoins.</p>
    <//>`;
}

/** @param {{ check: Check }} props */
export function RemoveCheckDialog({ check }) {
  const { name } = check;
  return html`
    <${ConfirmDialog} title="Remove ${name}?" action="Remove ${name}"
      command="${commandFor(check)} remove ${shellQuote(name)}"
      onConfirm=${() => remove(`v1/checks/${pathSegment(name)}`, isJob(check) ? "jobs" : "checks")}>
      <p>This removes it from all machines, together with its silences and its own rules, and from all dependencies and filters. ${isJob(check) && "Its ping URL stops working."}</p>
    <//>`;
}

/** @param {{ check: Check }} props */
export function PauseDialog({ check }) {
  const { name, paused } = check;
  const verb = paused ? "Resume" : "Pause";
  return html`
    <${ConfirmDialog} title="${verb} ${name}?" action="${verb} ${name}" kind="primary"
      command="${commandFor(check)} ${verb.toLowerCase()} ${shellQuote(name)}"
      onConfirm=${() => send(`v1/checks/${pathSegment(name)}/pause`, { paused: !paused })}>
      <p>While it is paused, it raises no alerts, and the time does not count towards its uptime.</p>
    <//>`;
}
