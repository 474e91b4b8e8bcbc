// Modal dialogs. The browser traps the focus in them, and restores it when they close.

import { useIsAdmin } from "../lib/cluster.js";
import { html, useId, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { routeStore } from "../lib/router.js";
import { Store, useStore } from "../lib/store.js";
import { Button } from "./button.js";
import { ErrorLine, ReadOnlyAlternative } from "./text.js";

const dialogStore = new Store(/** @type {Children} */ (null));
routeStore.subscribe(closeDialog);

/**
 * Open a component that renders a `Dialog`. It replaces any dialog that is open.
 * @template Props
 * @param {(props: Props) => Children} component
 * @param {Props} props
 */
export function showDialog(component, props) {
  closeDialog();
  dialogStore.set(html`<${component} key=${Symbol()} ...${props} />`);
}

export function closeDialog() {
  document.querySelector("dialog")?.close();
  dialogStore.set(null);
}

/** The place in the page where dialogs are rendered. */
export const DialogOutlet = () => useStore(dialogStore);

/**
 * The first control in `children` gets the focus, unless another has `autofocus`.
 * A busy dialog stays open, because closing it would not stop its request.
 * @param {{ title: string, isBusy?: boolean, children: Children }} props
 */
export function Dialog({ title, isBusy, children }) {
  const element = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const id = useId();
  useLayoutEffect(() => element.current?.showModal(), []);
  // The event is late, so another dialog may have replaced this one.
  const onClose = () => element.current?.isConnected && closeDialog();
  const onCancel = (/** @type {Event} */ event) => isBusy && event.preventDefault();
  return html`
    <dialog ref=${element} aria-labelledby=${id} onClose=${onClose}
      closedby=${isBusy ? "none" : "closerequest"} onCancel=${onCancel}>
      <h2 id=${id}>${title}</h2>
      ${children}
      <${Button} kind="quiet" icon="close" aria-label="Close" disabled=${isBusy} onClick=${closeDialog} />
    </dialog>`;
}

/**
 * A dialog that makes one change, and closes if that succeeds. Read-only users get `command`.
 * @param {{
 *   title: string,
 *   action: string,
 *   kind?: "primary" | "danger",
 *   command: string,
 *   onConfirm: () => Promise<import("../lib/api.js").Outcome>,
 *   children: Children,
 * }} props
 */
export function ConfirmDialog({ title, action, kind = "danger", command, onConfirm, children }) {
  const isAdmin = useIsAdmin();
  const [error, setError] = useState("");
  async function confirm(/** @type {MouseEvent} */ { detail: clickCount }) {
    // The button may appear under the pointer, between the two clicks of a double click.
    if (clickCount > 1) return;
    const outcome = await onConfirm();
    if (outcome.error) setError(outcome.error);
    else closeDialog();
  }
  const buttons = html`
    <div class="actions">
      <${Button} onClick=${closeDialog}>Cancel<//>
      <${Button} kind=${kind} onClick=${confirm}>${action}<//>
    </div>`;
  return html`
    <${Dialog} title=${title}>
      ${children}
      <${ErrorLine} error=${error} />
      ${isAdmin ? buttons : html`<${ReadOnlyAlternative} command=${command} />`}
    <//>`;
}
