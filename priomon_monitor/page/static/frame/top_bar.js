// The bar with the links to all views, their counts, and the link for logging in or out.

import { Button } from "../components/button.js";
import { Badge, Icon } from "../components/icon.js";
import { LoginLink } from "../components/text.js";
import { agentUrl } from "../lib/api.js";
import { html } from "../lib/preact.js";
import { pageHash } from "../lib/router.js";
import { isJob, tallyChecks, tallyMachines } from "../lib/states.js";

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

/** @param {{ isAdmin: boolean, isLoggedIn: boolean }} props */
function Session({ isAdmin, isLoggedIn }) {
  if (!isAdmin && !isLoggedIn) return html`<${LoginLink} />`;
  return html`
    <form method="post" action=${agentUrl("login")}>
      ${isAdmin ? html`<span>Logged in as admin</span>` : html`<${LoginLink} />`}
      <${Button} kind="quiet" type="submit" name="logout" value="1">Log out<//>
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
