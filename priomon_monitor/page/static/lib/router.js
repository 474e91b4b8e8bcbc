// The URL fragment holds the current view and its options, so every view can be bookmarked.
//
//   #page=checks              checks, jobs, history or settings; without it, the overview
//   #machine=NAME             one machine
//   #check=NAME[&node=NAME]   one check or heartbeat
//   &span=SECONDS&until=UNIX  the period of a machine's or check's charts

import { Store, useStore } from "./store.js";

const readFragment = () => new URLSearchParams(location.hash.slice(1));

export const routeStore = new Store(readFragment());
addEventListener("hashchange", () => routeStore.set(readFragment()));

export const useRoute = () => useStore(routeStore);

/** @param {Record<string, string>} parameters */
const toHash = (parameters) => `#${new URLSearchParams(parameters)}`;

/** @param {string} page */
export const pageHash = (page) => (page === "overview" ? "#" : toHash({ page }));

/** @param {string} name */
export const machineHash = (name) => toHash({ machine: name });

/** @param {CheckId} check */
export const checkHash = ({ name, node }) => toHash(node ? { check: name, node } : { check: name });

/** @param {string} hash */
export function navigate(hash) {
  location.hash = hash;
}

/**
 * Change options of the current view. An empty value removes its option.
 * @param {Record<string, string>} options
 */
export function setOptions(options) {
  const parameters = readFragment();
  for (const [name, value] of Object.entries(options)) {
    if (value) parameters.set(name, value);
    else parameters.delete(name);
  }
  history.replaceState(null, "", `#${parameters}`);
  routeStore.set(parameters);
}

/**
 * Return an option of the current view, and a function that sets it. The option has its `initial`
 * value if it is missing, or is not one of the `choices`.
 * @param {string} name
 * @param {string} initial
 * @param {string[]} [choices]
 * @returns {[string, (value: string) => void]}
 */
export function useOption(name, initial, choices) {
  const given = useRoute().get(name);
  const isValid = given !== null && (!choices || choices.includes(given));
  const setOption = (/** @type {string} */ value) =>
    setOptions({ [name]: value === initial ? "" : value });
  return [isValid ? given : initial, setOption];
}
