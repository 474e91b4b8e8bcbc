// The dialog that silences a machine, one of its parts, or a check from now on.

import { Button } from "../components/button.js";
import { closeDialog, Dialog, showDialog } from "../components/dialog.js";
import { Field } from "../components/field.js";
import { ErrorLine, ReadOnlyAlternative, shellQuote } from "../components/text.js";
import { MaintenanceDialog } from "../lib/admin.js";
import { send } from "../lib/api.js";
import { useCluster } from "../lib/cluster.js";
import { html, useState } from "../lib/preact.js";

const DURATION_SECONDS = { "1 hour": 3600, "1 day": 86400, "1 week": 604800 };

/**
 * Return a glob pattern that matches only this name.
 * @param {string} name
 */
const escapeGlob = (name) => name.replace(/[[*?]/g, "[$&]");

/**
 * Return the part of a machine that a notice is about, or "" if it is about the whole machine.
 * @param {Notice} notice
 */
export function partOf({ subject }) {
  return subject && subject.kind !== "machine" ? subject.name : "";
}

/**
 * `name` is that of a machine or check, and `part` is selected at first.
 * @param {{ name: string, part?: string }} props
 */
export function SilenceDialog({ name, part: initialPart = "" }) {
  const { notices, may_change: isAdmin } = useCluster();
  const [part, setPart] = useState(initialPart);
  const [reason, setReason] = useState("");
  const [{ error, existing }, setFailure] = useState(
    /** @type {import("../lib/api.js").Outcome} */ ({}),
  );

  // The selected part stays on offer, or a click meant for one disk could silence the machine.
  const parts = new Set([part, ...notices.filter(({ node }) => node === name).map(partOf)]);
  parts.delete("");
  const options = [
    ["", `All alerts on ${name}`],
    ...[...parts].sort().map((each) => [each, `Only ${each}`]),
  ];
  const [nodes, subject] = [escapeGlob(name), escapeGlob(part)];

  async function silence(/** @type {number} */ seconds) {
    const outcome = await send("v1/silences", { nodes, subject, seconds, reason, replace: false });
    if (outcome.error) setFailure(outcome);
    else closeDialog();
  }

  const controls = html`
    <${Field} label="Reason (optional)" name="reason" value=${reason}
      onInput=${(/** @type {Json} */ { target }) => setReason(target.value)} />
    <${ErrorLine} error=${error} />
    ${existing && html`<${Button} onClick=${() => showDialog(MaintenanceDialog, { plan: existing })}>Edit the existing one<//>`}
    <fieldset class="options">
      <legend>Silence for</legend>
      ${Object.entries(DURATION_SECONDS).map(
        ([label, seconds]) =>
          html`<${Button} kind="primary" onClick=${() => silence(seconds)}>${label}<//>`,
      )}
    </fieldset>
    <${Button} kind="quiet" onClick=${() => showDialog(MaintenanceDialog, { nodes })}>Plan a silence for later<//>`;
  const patterns = [nodes, subject].filter(Boolean).map(shellQuote).join(" ");
  return html`
    <${Dialog} title="Silence ${name}">
      <p>A silence stops notifications. This page still shows the alerts.</p>
      ${
        parts.size > 0 &&
        html`<${Field} label="What to silence" name="subject" options=${options} value=${part}
          onChange=${(/** @type {Json} */ { target }) => setPart(target.value)} />`
      }
      ${isAdmin ? controls : html`<${ReadOnlyAlternative} command="priomon alerts silence ${patterns} --for 1h" />`}
    <//>`;
}
