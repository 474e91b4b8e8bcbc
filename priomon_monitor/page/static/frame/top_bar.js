// The bar with the links to all views, their counts, and the link for logging in or out.

import { Button } from "../components/button.js";
import { Dialog, showDialog } from "../components/dialog.js";
import { Badge, Icon } from "../components/icon.js";
import { LoginLink } from "../components/text.js";
import { agentUrl } from "../lib/api.js";
import { html } from "../lib/preact.js";
import { pageHash } from "../lib/router.js";
import { isJob, tallyChecks, tallyMachines } from "../lib/states.js";

const LOGOUT_TIMEOUT_MS = 5000;
const NO_ANSWER =
  "The agent is not responding, so you are still logged in. Try again when it is back.";

export const PAGE_TITLES = {
  overview: "Overview",
  checks: "Checks",
  jobs: "Heartbeats",
  history: "History",
  settings: "Settings",
};

/** @param {Cluster} cluster */
function countByPage(cluster) {
  const checks = [...cluster.checks.values()];
  return new Map([
    ["overview", { noun: "machines", ...tallyMachines(cluster) }],
    ["checks", { noun: "checks", ...tallyChecks(checks.filter((check) => !isJob(check))) }],
    ["jobs", { noun: "heartbeats", ...tallyChecks(checks.filter(isJob)) }],
  ]);
}

/** @param {{ reason: string }} props */
const LogoutFailure = ({ reason }) =>
  html`<${Dialog} title="The logout has failed"><p>${reason}</p><//>`;

/** @param {SubmitEvent} event */
async function logOut(event) {
  event.preventDefault(); // for a dead agent, the browser would show its own error page
  const response = await fetch(agentUrl("login"), {
    method: "POST",
    body: new URLSearchParams({ logout: "1" }),
    redirect: "manual",
    signal: AbortSignal.timeout(LOGOUT_TIMEOUT_MS),
  }).catch(() => null);
  if (response?.type === "opaqueredirect") return location.reload();
  const body = await response?.json().catch(() => null);
  showDialog(LogoutFailure, { reason: body?.error ?? NO_ANSWER });
}

/** @param {{ isAdmin: boolean, isLoggedIn: boolean }} props */
function Session({ isAdmin, isLoggedIn }) {
  if (!isAdmin && !isLoggedIn) return html`<${LoginLink} />`;
  return html`
    <form onSubmit=${logOut}>
      ${isAdmin ? html`<span>Logged in as admin</span>` : html`<${LoginLink} />`}
      <${Button} kind="quiet" type="submit">Log out<//>
    </form>`;
}

/** @param {{ cluster: Cluster | null, page: string }} props */
export function TopBar({ cluster, page }) {
  const counts = cluster && countByPage(cluster);
  const links = Object.entries(PAGE_TITLES).map(([name, title]) => {
    const count = counts?.get(name);
    const summary = count?.total
      ? `${count.fine} of ${count.total} ${count.noun} are fine`
      : undefined;
    return html`
      <a href=${pageHash(name)} title=${summary} aria-current=${name === page ? "page" : undefined}>
        <${Icon} name=${name} />
        <span class="label">${title}</span>
        ${count && summary && html`<${Badge} tone=${count.tone}>${count.fine}/${count.total}<//>`}
      </a>`;
  });
  return html`
    <header class="top-bar">
      <div>
        <a class="brand" href="#">PrioMon</a>
        <nav aria-label="Views">${links}</nav>
        <div id="session">${cluster && html`<${Session} isAdmin=${cluster.may_change} isLoggedIn=${cluster.login !== null} />`}</div>
      </div>
    </header>`;
}
