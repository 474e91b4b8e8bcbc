// The current problems, one line for each cause, and the silences that are in effect.

import { Button } from "../components/button.js";
import { showDialog } from "../components/dialog.js";
import { useFold } from "../components/fold.js";
import { Badge, Mark } from "../components/icon.js";
import { Card } from "../components/layout.js";
import { Message } from "../components/text.js";
import { partOf, SilenceDialog } from "../dialogs/silence.js";
import { agentTime, secondsSince } from "../lib/cluster.js";
import { formatCount, formatDuration, formatTime } from "../lib/format.js";
import { html } from "../lib/preact.js";
import { checkHash, machineHash } from "../lib/router.js";
import { noticeTone, splitNotice } from "../lib/states.js";
import { useSilenceLines } from "./silences.js";

const NOT_ALERTS = ["agent", "slow_line"]; // these send no notifications, so cannot be silenced
const MAX_EFFECTS = 4; // named in the line of their cause
// A folded list leaves room for the machines on the first screen.
const [LINES, PHONE_LINES, PHONE_PIXELS] = [4, 3, 800];
const SEVERITY_LABELS = { bad: "Critical", warn: "Warning" };

/** @typedef {{ notice: Notice, effects: Notice[] }} Problem */

/**
 * Put each notice under the one at the root of its chain of causes. The worst groups come first,
 * and silenced ones last. A notice that only repeats another is left out.
 * @param {Notice[]} allNotices
 * @returns {Problem[]}
 */
export function groupByCause(allNotices) {
  const notices = allNotices.filter(({ repeats }) => !repeats);
  const byId = new Map(notices.map((notice) => [notice.id, notice]));
  function rootOf(/** @type {Notice} */ notice) {
    const seen = new Set();
    let root = notice;
    while (root.cause && byId.has(root.cause)) {
      if (seen.has(root)) return notice; // a cycle must not hide its members
      seen.add(root);
      root = byId.get(root.cause) ?? root;
    }
    return root;
  }
  /** @type {Map<Notice, Problem>} */
  const problems = new Map();
  for (const notice of notices) {
    const root = rootOf(notice);
    if (!problems.has(root)) problems.set(root, { notice: root, effects: [] });
    if (root !== notice) problems.get(root)?.effects.push(notice);
  }
  const isSilenced = (/** @type {Problem} */ { notice }) => Number(Boolean(notice.silenced));
  return [...problems.values()].sort((a, b) => isSilenced(a) - isSilenced(b));
}

/**
 * Return the fragment of the view that a notice is about, if it has one. A location has none.
 * @param {Notice} notice
 */
function noticeHash({ check, node }) {
  if (check) return checkHash(check);
  return node ? machineHash(node) : undefined;
}

/** @param {{ effects: Notice[] }} props */
function Effects({ effects }) {
  const links = new Map(
    effects.map((effect) => [effect.check?.name ?? (partOf(effect) || effect.node), effect]),
  );
  return html`
    <span class="effects">
      <span>Affects</span>
      ${[...links]
        .slice(0, MAX_EFFECTS)
        .map(
          ([name, effect]) =>
            html` <a key=${name} href=${noticeHash(effect)} title=${effect.text}>${name}</a>`,
        )}
      ${links.size > MAX_EFFECTS && html` <span>and ${links.size - MAX_EFFECTS} more</span>`}
    </span>`;
}

/** @param {Problem & { isCause: boolean }} props */
function ProblemLine({ notice, effects, isCause }) {
  const { title, details } = splitNotice(notice);
  const hash = noticeHash(notice);
  const isAlert = !NOT_ALERTS.includes(notice.rule);
  const seconds = secondsSince(notice.startedAt);
  const target = notice.check
    ? { name: notice.check.name }
    : { name: notice.node, part: partOf(notice) };

  let action = null;
  if (notice.silenced) {
    action = html`<${Badge} tone="planned">Silenced<//>`;
  } else if (hash && isAlert) {
    action = html`
      <${Button} kind="quiet" icon="silence" aria-label="Silence: ${title}"
        onClick=${() => showDialog(SilenceDialog, target)}><span>Silence</span><//>`;
  }
  const since = `since ${formatTime(agentTime() - seconds, agentTime())}`;
  return html`
    <li>
      <${Mark} tone=${noticeTone(notice)} label=${SEVERITY_LABELS[notice.severity]} />
      <div class="text">
        ${isCause && html`<span class="soft">Cause: </span>`}
        <a class="row-link" href=${hash} title=${notice.text}><${Message} text=${title} /></a>
        ${" "}
        <span class="details"><${Message} text=${details} /></span>
        ${effects.length > 0 && html` <${Effects} effects=${effects} />`}
      </div>
      ${notice.rule !== "agent" && html`<time title=${since}>${formatDuration(seconds)}</time>`}
      <div class="action">${action}</div>
    </li>`;
}

/**
 * With `about`, the name of a machine or check, only its silences are shown, and no text is cut
 * short. Otherwise each problem gets one line until the list is unfolded. `causes` are problems of
 * something else that explain the `notices`.
 * @param {{ notices: Notice[], causes?: Notice[], about?: string }} props
 */
export function Problems({ notices, causes = [], about }) {
  const silences = useSilenceLines(about);
  const problems = [...groupByCause(notices), ...groupByCause(causes)];
  const lines = [
    ...problems.map(
      (each) =>
        html`<${ProblemLine} key=${each.notice.id ?? each.notice.text} ...${each} isCause=${causes.includes(each.notice)} />`,
    ),
    ...silences,
  ];
  const [shown, foldButton] = useFold(lines, innerWidth < PHONE_PIXELS ? PHONE_LINES : LINES);
  if (!lines.length) return null;

  // A problem of the agent itself ends with advice, which is worth the room in a short list.
  const ownCount = notices.filter(({ rule }) => rule === "agent").length;
  const hasAdvice = ownCount > 0;
  const isBrief = about === undefined && (foldButton ? shown.length < lines.length : !hasAdvice);
  const list = html`<ul id="notices" class=${isBrief ? "brief" : ""} aria-label="Problems">${shown}</ul>`;
  if (!foldButton) return html`<div class="card problems">${list}</div>`;
  const counts = [
    problems.length > 0 && formatCount(problems.length, "problem"),
    ownCount > 0 && `${ownCount} with PrioMon itself`, // a failing channel must not be folded away
    silences.length > 0 && formatCount(silences.length, "silence"),
  ];
  return html`<${Card} class="problems" title=${counts.filter(Boolean).join(", ")} aside=${foldButton}>${list}<//>`;
}
