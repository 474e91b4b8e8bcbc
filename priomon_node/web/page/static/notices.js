// The list of current problems at the top of the page, and the tab icon that reflects them.

import { button, checkHash, machineHash } from "./controls.js";
import { make, setText } from "./elements.js";
import { formatDuration, formatTime } from "./format.js";

const MAX_NOTICES = 8; // the table also lists machines with problems first
const NOT_ALERTS = ["agent", "slow_line"]; // these send no notifications, so cannot be silenced
const ICONS = {
  bad: '<circle cx="8" cy="8" r="5.5" fill="none" stroke="#d3405a" stroke-width="4"/>',
  warn: '<path d="M8 1l7 7-7 7-7-7z" fill="#d98300"/>',
  fine: '<circle cx="8" cy="8" r="5" fill="#8a97a5"/>',
};

// Return the URL fragment that opens the check or machine that a notice is about, or "" if it is
// about neither, such as a location that has lost its internet connection.
export function noticeHash({ check, node }) {
  if (check) return checkHash(check);
  return node ? machineHash(node) : "";
}

// Return a Map from "METRIC MACHINE" to the worst severity among the notices about that value.
export function metricSeverities(notices) {
  const severities = new Map();
  for (const { metric, node, severity } of notices) {
    const key = `${metric} ${node}`;
    if (severities.get(key) !== "bad") severities.set(key, severity);
  }
  return severities;
}

// Point the icon's <link> at the symbol for the worst severity among the notices.
export function showIcon(link, notices) {
  const occurs = (severity) => notices.some((notice) => notice.severity === severity);
  const worst = ["bad", "warn"].find(occurs) ?? "fine";
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">${ICONS[worst]}</svg>`;
  const url = `data:image/svg+xml,${encodeURIComponent(svg)}`;
  if (link.href !== url) link.href = url;
}

export class NoticeList {
  // `overflow` shows how many notices are left out. `onSilence` gets the notice to silence.
  constructor(list, overflow, onSilence) {
    this.list = list;
    this.overflow = overflow;
    this.onSilence = onSilence;
  }

  show(notices) {
    const shown = notices.slice(0, MAX_NOTICES);
    this.overflow.hidden = shown.length === notices.length;
    setText(this.overflow, `and ${notices.length - shown.length} more`);

    // Items are reused, so that their links and buttons keep the focus.
    const items = this.list.children;
    while (items.length > shown.length) this.list.lastChild.remove();
    while (items.length < shown.length) {
      this.list.append(make("li", {}, make("a"), make("span"), make("time"), button("Silence")));
    }
    shown.forEach((notice, index) => this.#fill(items[index], notice));
  }

  #fill(item, notice) {
    const [link, details, time, silenceButton] = item.children;
    const [firstSentence, ...otherSentences] = notice.text.split(/(?<=[.]) /);
    item.className = notice.severity;
    const hash = noticeHash(notice);
    if (hash) link.href = hash;
    else link.removeAttribute("href");
    setText(link, firstSentence);
    setText(details, otherSentences.join(" "));

    const seconds = (performance.now() - notice.startedAt) / 1000;
    setText(time, `for ${formatDuration(seconds)}`);
    time.title = `since ${formatTime(Date.now() / 1000 - seconds, seconds)}`;

    silenceButton.hidden = !hash || NOT_ALERTS.includes(notice.rule);
    silenceButton.onclick = () => this.onSilence(notice);
    const label = notice.silenced ? "Silenced" : "Silence";
    setText(silenceButton, label);
    silenceButton.ariaLabel = `${label}: ${firstSentence}`;
  }
}
