// The state of a form: its values, the request that saves them, and the agent's objection.
//
// The agent validates everything. Controls are named after the keys of the request, so an error
// that names a key is shown at that control.

import { get } from "../lib/api.js";
import { useLayoutEffect, useRef, useState } from "../lib/preact.js";

/** @typedef {import("../lib/api.js").Outcome} Outcome */
/** @typedef {ReturnType<typeof useForm>} Form */

/**
 * The place of the item that a form edits. `read` gets the response from `path`, and returns the
 * form's values, or nothing if the item is gone.
 * @typedef {{ path: string, read: (response: Json) => Json | undefined }} Source
 */

/**
 * `given` has a text or a boolean for each control. `aliases` maps other keys that an error may
 * name to their controls. With a `source`, the form never saves over a change that it has not shown.
 * @param {Json} given
 * @param {{ aliases?: Record<string, string>, source?: Source }} [options]
 */
export function useForm(given, { aliases = {}, source } = {}) {
  const [shown, setShown] = useState(given);
  const initial = source ? shown : given;
  const [edits, setEdits] = useState(/** @type {Json} */ ({}));
  const [failure, setFailure] = useState(
    /** @type {{ name?: string, text?: string, existing?: any }} */ ({}),
  );
  const [isBusy, setBusy] = useState(false);
  const element = useRef(/** @type {HTMLFormElement | null} */ (null));
  const values = { ...initial, ...edits };

  const findControl = (name = "") =>
    /** @type {HTMLElement | null | undefined} */ (element.current?.elements.namedItem(name));

  useLayoutEffect(() => {
    const control = findControl(failure.name);
    control?.closest("details")?.setAttribute("open", "");
    control?.focus();
    const problem = control?.parentElement ?? element.current?.querySelector("[role=alert]");
    if (failure.text) problem?.scrollIntoView({ block: "nearest" });
  }, [failure]);

  /**
   * @param {string} name
   * @param {string | boolean} value
   */
  function set(name, value) {
    setEdits((old) => ({ ...old, [name]: value }));
    setFailure((old) => (old.name === name ? {} : old));
  }

  /** @param {Outcome} outcome */
  function showFailure({ error, field = "", existing }) {
    const name = aliases[field] ?? field;
    if (!error || !findControl(name)) return setFailure({ text: error, existing });
    setFailure({
      name,
      existing,
      text: error.startsWith(`${field}: `) ? error.slice(field.length + 2) : error,
    });
  }

  /**
   * Return an error if somebody has changed or removed the item, and take over its new values.
   * @param {Source} source
   * @returns {Promise<Outcome | undefined>}
   */
  async function findConflict({ path, read }) {
    const { result, error } = await get(path);
    const current = result && read(result);
    if (!current) return { error: error ?? "somebody has removed this since you opened it" };
    const changed = Object.keys(current).filter((key) => current[key] !== initial[key]);
    if (!changed.length) return undefined;
    setShown(current);
    for (const key of changed) findControl(key)?.closest("details")?.setAttribute("open", "");
    setEdits((old) =>
      Object.fromEntries(Object.entries(old).filter(([key]) => !changed.includes(key))),
    );
    return {
      error: `somebody has just changed ${changed.join(", ")}; check the new values, and save again`,
    };
  }

  return {
    element,
    values,
    isBusy,
    set,
    /** The error that belongs to no control. */
    error: failure.name ? undefined : failure.text,
    /** The item that the last request has clashed with. */
    existing: failure.existing,
    /** Show new values, without any edits. */
    reset(/** @type {Json} */ saved) {
      setShown(saved);
      setEdits({});
    },
    /** Show the current values of the controls that the user has not edited. */
    follow(/** @type {Json} */ current) {
      const edited = Object.keys(edits).filter((key) => edits[key] !== shown[key]);
      setShown({ ...current, ...Object.fromEntries(edited.map((key) => [key, shown[key]])) });
      setEdits((old) =>
        Object.fromEntries(Object.entries(old).filter(([key]) => old[key] !== shown[key])),
      );
    },
    isChanged: (/** @type {string} */ name) => values[name] !== initial[name],

    /** Return a text without surrounding spaces, or null if it is empty. */
    text: (/** @type {string} */ name) =>
      /** @type {string | null} */ (values[name].trim() || null),

    /** Return the properties of a control's `Field`. */
    field(/** @type {string} */ name) {
      const isCheckbox = typeof values[name] === "boolean";
      return {
        name,
        ...(isCheckbox ? { type: "checkbox", checked: values[name] } : { value: values[name] }),
        error: failure.name === name ? failure.text : undefined,
        onChange: onEdit,
        onInput: onEdit,
      };
      function onEdit(/** @type {{ target: HTMLInputElement }} */ { target }) {
        const value = isCheckbox ? target.checked : target.value;
        if (value !== values[name]) set(name, value);
      }
    },

    /**
     * Call `save`, and show its error. Return its result, unless it failed or the form is gone.
     * @param {() => Promise<Outcome>} save
     */
    async submit(save) {
      if (isBusy) return undefined;
      setBusy(true);
      const outcome = (source && (await findConflict(source))) ?? (await save());
      setBusy(false);
      showFailure(outcome);
      return element.current?.isConnected ? outcome.result : undefined;
    },
  };
}
