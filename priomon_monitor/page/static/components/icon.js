// Line icons, and the marks that show a state by shape as well as by colour.

import { html } from "../lib/preact.js";

/** The path of each icon, on a grid of 24 by 24. */
const PATHS = {
  overview: "M4 4h16v6.5H4zM4 13.5h16V20H4zM7.5 7.25h.01M7.5 16.75h.01",
  checks: "M3 12h4l3-7.5 4 15 3-7.5h4",
  jobs: "M12 3.5a8.5 8.5 0 1 0 0 17 8.5 8.5 0 0 0 0-17zM12 7.5V12l3 2",
  history: "M4 6h16v14H4zM4 10.5h16M8.5 3.5v4M15.5 3.5v4",
  settings: "M4 7.5h9M17 7.5h3M4 16.5h3M11 16.5h9M15 5v5M9 14v5",
  add: "M12 5v14M5 12h14",
  back: "M14.5 6l-6 6 6 6",
  next: "M9.5 6l6 6-6 6",
  zoomIn: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM15.5 15.5L20 20M8 10.5h5M10.5 8v5",
  zoomOut: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13zM15.5 15.5L20 20M8 10.5h5",
  close: "M6 6l12 12M18 6L6 18",
  edit: "M4 20l1-4.5L16.5 4 20 7.5 8.5 19zM14 6.5l3.5 3.5",
  remove: "M4.5 7h15M9.5 7V4h5v3M6.5 7l1 13h9l1-13",
  pause: "M9 5.5v13M15 5.5v13",
  resume: "M7.5 5v14L19 12z",
  silence: "M6 10v4l-2 3h13M18 13v-3a6 6 0 0 0-9.5-4.9M10 20.5h4M3.5 3.5l17 17",
  reboot: "M19.5 12a7.5 7.5 0 1 1-2.4-5.5L19.5 9M19.5 4v5h-5",
  container: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4 7.5l8 4.5 8-4.5M12 12v9",
  lock: "M5.5 11h13v9h-13zM8.5 11V7.5a3.5 3.5 0 0 1 7 0V11",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {{ name: IconName }} props */
export function Icon({ name }) {
  return html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${PATHS[name]} /></svg>`;
}

/**
 * The symbol of a state. It needs a `label` unless the text beside it names the state.
 * @param {{ tone: Tone, label?: string }} props
 */
export function Mark({ tone, label }) {
  const role = label ? "img" : undefined;
  return html`<span class="mark" data-tone=${tone} role=${role} aria-label=${label} title=${label} />`;
}

/**
 * A short text on a background in the colour of a state.
 * @param {{ tone: Tone, icon?: IconName, children: Children }} props
 */
export function Badge({ tone, icon, children }) {
  return html`<span class="badge" data-tone=${tone}>${icon && html`<${Icon} name=${icon} />`}${children}</span>`;
}
