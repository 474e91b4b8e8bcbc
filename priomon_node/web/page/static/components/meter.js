// A percentage as a bar.

import { html } from "../lib/preact.js";

/**
 * Without a `tone`, the bar has that of its parent.
 * @param {{ percent: number, tone?: Tone }} props
 */
export function Bar({ percent, tone }) {
  const width = `${Math.round(Math.min(Math.max(percent, 0), 100))}%`;
  return html`<i class="bar" data-tone=${tone} style=${{ "--percent": width }} />`;
}
