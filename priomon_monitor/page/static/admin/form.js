// The parts from which the admin's forms are built.

import { Button } from "../components/button.js";
import { closeDialog, Dialog, showDialog } from "../components/dialog.js";
import { Field } from "../components/field.js";
import { ErrorLine, Message, ReadOnlyAlternative } from "../components/text.js";
import { useCluster, useIsAdmin } from "../lib/cluster.js";
import { compareNames, formatTags } from "../lib/format.js";
import { html, useId, useState } from "../lib/preact.js";

/** @typedef {import("./use_form.js").Form} Form */

/**
 * A dialog with a form. Read-only users get `command` instead.
 *
 * `onSaved` gets the result of `save`, and closes the dialog by default. If the result has
 * warnings, they are shown first. `onEdit` opens the item that an addition has clashed with.
 * @param {{
 *   title: string,
 *   action: string,
 *   command: string,
 *   form: Form,
 *   save: () => Promise<import("../lib/api.js").Outcome>,
 *   onSaved?: (result: any) => void,
 *   onEdit?: (existing: any) => void,
 *   children: Children,
 * }} props
 */
export function FormDialog({ title, action, command, form, save, onSaved, onEdit, children }) {
  if (!useIsAdmin()) {
    return html`<${Dialog} title=${title}><${ReadOnlyAlternative} command=${command} /><//>`;
  }

  async function onSubmit(/** @type {SubmitEvent} */ event) {
    event.preventDefault();
    const result = await form.submit(save);
    const finish = () => (onSaved ?? closeDialog)(result);
    if (result?.warnings?.length) showDialog(WarningsDialog, { ...result, onDone: finish });
    else if (result) finish();
  }
  // A disabled button would lose the focus, so the busy one is only marked as such.
  return html`
    <${Dialog} title=${title} isBusy=${form.isBusy}>
      <form class="admin-form" ref=${form.element} onSubmit=${onSubmit}>
        ${children}
        <${ErrorLine} error=${form.error} />
        <div class="actions">
          <${Button} onClick=${closeDialog} disabled=${form.isBusy}>Cancel<//>
          ${onEdit && form.existing && html`<${Button} onClick=${() => onEdit(form.existing)}>Edit the existing one<//>`}
          <${Button} kind="primary" type="submit" aria-disabled=${form.isBusy}>${action}<//>
        </div>
      </form>
    <//>`;
}

/** @param {{ warnings: string[], onDone: () => void }} props */
function WarningsDialog({ warnings, onDone }) {
  return html`
    <${Dialog} title="Saved, with a warning">
      ${warnings.map((text) => html`<p class="callout" data-tone="warn"><${Message} text=${text} /></p>`)}
      <div class="actions"><${Button} kind="primary" onClick=${onDone}>Done<//></div>
    <//>`;
}

/**
 * Stands in for a form whose values have not been fetched. It appears only if that has failed.
 * @param {{ title: string, error?: string }} props
 */
export function PendingDialog({ title, error }) {
  return error && html`<${Dialog} title=${title}><${ErrorLine} error=${error} /><//>`;
}

/**
 * Controls that are folded away, unless one of those in `names` has a value at first.
 * @param {{ title: string, form: Form, names: string[], children: Children }} props
 */
export function Folded({ title, form, names, children }) {
  const [isOpenAtFirst] = useState(() => names.some((name) => form.values[name]));
  return html`
    <details class="folded" open=${isOpenAtFirst}>
      <summary>${title}</summary>
      <div>${children}</div>
    </details>`;
}

/**
 * A text field that suggests values, but accepts others too.
 * @param {{ suggestions: string[] } & Parameters<typeof Field>[0]} props
 */
export function SuggestingField({ suggestions, ...rest }) {
  const id = useId();
  return html`
    <${Field} list=${id} ...${rest} />
    <datalist id=${id}>${suggestions.map((value) => html`<option value=${value} />`)}</datalist>`;
}

/** @param {{ form: Form }} props */
export function TimezoneField({ form }) {
  const [zones] = useState(() => ["UTC", ...Intl.supportedValuesOf("timeZone")]);
  return html`<${SuggestingField} label="Time zone" suggestions=${zones} ...${form.field("timezone")} />`;
}

export const browserTimezone = () => Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Return the names that a form can suggest. */
export function useNames() {
  const cluster = useCluster();
  const sorted = (/** @type {string[]} */ names) => [...new Set(names)].sort(compareNames);
  const machines = [...cluster.machines.values()];
  const checks = [...cluster.checks.values()].filter(({ node }) => !node);
  return {
    machines: sorted(machines.map(({ name }) => name)),
    tags: sorted(machines.flatMap(formatTags)),
    checks: sorted(checks.map(({ name }) => name)),
    groups: sorted(checks.flatMap(({ group }) => group ?? [])),
  };
}

/** @param {{ form: Form }} props */
export function DependsField({ form }) {
  const { machines, checks } = useNames();
  return html`
    <${SuggestingField}
      label="Depends on"
      help="Machines, checks or heartbeats, separated by commas. If one of them fails, you are notified only of that cause."
      suggestions=${[...machines, ...checks.filter((name) => name !== form.values.name)]}
      ...${form.field("depends")}
    />`;
}
