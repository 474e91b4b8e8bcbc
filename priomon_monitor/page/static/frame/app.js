// The root component: the top bar, and the view that the URL fragment selects.

import { DialogOutlet } from "../components/dialog.js";
import { Icon, Mark } from "../components/icon.js";
import { ViewHeader } from "../components/layout.js";
import { ErrorLine, LoginLink } from "../components/text.js";
import { SettingsView } from "../lib/admin.js";
import { checkKey, clusterStore, isCutOff, lossStore } from "../lib/cluster.js";
import { formatDuration } from "../lib/format.js";
import { html, useErrorBoundary, useLayoutEffect } from "../lib/preact.js";
import { useRoute } from "../lib/router.js";
import { checkTitle, clusterTone, isJob } from "../lib/states.js";
import { useStore } from "../lib/store.js";
import { CheckView } from "../views/checks/check.js";
import { ChecksView } from "../views/checks/list.js";
import { HistoryView } from "../views/history/history.js";
import { JobView } from "../views/jobs/job.js";
import { JobsView } from "../views/jobs/list.js";
import { MachineView } from "../views/machine/machine.js";
import { Overview } from "../views/overview/overview.js";
import { Footer } from "./footer.js";
import { useNavigation } from "./navigation.js";
import { updateTab } from "./tab.js";
import { PAGE_TITLES, TopBar } from "./top_bar.js";

const PAGES = {
  overview: Overview,
  checks: ChecksView,
  jobs: JobsView,
  history: HistoryView,
  settings: SettingsView,
};

/**
 * `page` is the link of the top bar to which the view belongs. Only the view of one machine or
 * check has a `name`.
 * @typedef {{ page: keyof typeof PAGES, name?: string, content: Children }} View
 */

/**
 * @param {string} kind
 * @param {string} name
 */
function missing(kind, name) {
  return html`<${ViewHeader} title=${name} lead="There is no such ${kind}. It may have been removed." />`;
}

/**
 * @param {URLSearchParams} route
 * @param {Cluster} cluster
 * @returns {View}
 */
function selectView(route, cluster) {
  const checkName = route.get("check");
  if (checkName !== null) {
    const id = { name: checkName, node: route.get("node") };
    const [name, check] = [checkTitle(id), cluster.checks.get(checkKey(id))];
    if (!check) return { page: "checks", name, content: missing("check", name) };
    if (isJob(check)) return { page: "jobs", name, content: html`<${JobView} job=${check} />` };
    return { page: "checks", name, content: html`<${CheckView} check=${check} />` };
  }
  const name = route.get("machine");
  if (name !== null) {
    const machine = cluster.machines.get(name);
    const content = machine
      ? html`<${MachineView} machine=${machine} />`
      : missing("machine", name);
    return { page: "overview", name, content };
  }
  const wanted = route.get("page") ?? "";
  const page = /** @type {View["page"]} */ (Object.hasOwn(PAGES, wanted) ? wanted : "overview");
  return { page, content: html`<${PAGES[page]} />` };
}

/**
 * Show an error instead of a view that has thrown one. A frozen view would look current.
 * @param {{ children: Children }} props
 */
function Guard({ children }) {
  const [error] = useErrorBoundary(console.error);
  return error
    ? html`<${ErrorLine} prefix="This view has failed" error=${String(error)} />`
    : children;
}

/** @param {{ reason: string, seconds: number, hasValues: boolean }} props */
function ConnectionLoss({ reason, seconds, hasValues }) {
  // The age is outside the live region, because it changes every second.
  const age = hasValues && ` The values shown are ${formatDuration(seconds)} old.`;
  return html`
    <p id="connection" class="banner" data-tone="bad"><${Mark} tone="bad" /><span><span role="alert">${reason}.</span>${age}</span></p>`;
}

/** @param {{ agent: string }} props */
function CutOffWarning({ agent }) {
  return html`
    <p id="cut-off" class="banner" data-tone="warn" role="status">
      <${Mark} tone="warn" />${agent} cannot reach most of the cluster. What it shows may be incomplete or out of date.
    </p>`;
}

/** @param {{ agent: string }} props */
function LoweredRole({ agent }) {
  return html`
    <p id="lowered" class="banner" data-tone="warn" role="status">
      <${Mark} tone="warn" /><span>This page has moved to ${agent}, where you can only read. <${LoginLink} /> to make changes.</span>
    </p>`;
}

export function App() {
  const cluster = useStore(clusterStore);
  const loss = useStore(lossStore);
  const route = useRoute();
  const view = cluster && selectView(route, cluster);
  const { viewKey, backHash } = useNavigation(view);

  useLayoutEffect(() => {
    document.body.classList.toggle("lost", loss !== null);
    document.body.classList.toggle("wall", route.get("view") === "tiles");
    if (loss) {
      updateTab("No connection · PrioMon", "bad");
    } else if (cluster && view) {
      const title = view.name ?? (view.page === "overview" ? "" : PAGE_TITLES[view.page]);
      updateTab([cluster.headline, title].filter(Boolean).join(" · "), clusterTone(cluster));
    }
  });

  const isOverview = view?.page === "overview" && view.name === undefined; // it lists that problem
  const back =
    view?.name !== undefined &&
    html`<a id="back" href=${backHash}><${Icon} name="back" />${PAGE_TITLES[view.page]}</a>`;
  return html`
    <${TopBar} cluster=${cluster} page=${view?.page} />
    <main>
      ${loss && html`<${ConnectionLoss} ...${loss} hasValues=${cluster !== null} />`}
      ${cluster && !loss && !isOverview && isCutOff() && html`<${CutOffWarning} agent=${cluster.self} />`}
      ${cluster?.login === "admin" && !cluster.may_change && html`<${LoweredRole} agent=${cluster.self} />`}
      <div class="view" key=${viewKey}>${back}<${Guard}>${view?.content}<//></div>
      <${DialogOutlet} />
    </main>
    ${cluster && html`<${Footer} cluster=${cluster} />`}`;
}
