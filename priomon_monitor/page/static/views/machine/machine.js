// The view of one machine.

import { Button } from "../../components/button.js";
import { showDialog } from "../../components/dialog.js";
import { Card, ViewHeader } from "../../components/layout.js";
import { Bar } from "../../components/meter.js";
import { ErrorLine } from "../../components/text.js";
import { RemoveMachineDialog } from "../../dialogs/confirmations.js";
import { SilenceDialog } from "../../dialogs/silence.js";
import { pathSegment } from "../../lib/api.js";
import { hostOf, isOff, isStale, useCluster } from "../../lib/cluster.js";
import { formatBytes, formatPercent, formatTags, formatUsage } from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { describeMachineState, machineProblems, machineTone } from "../../lib/states.js";
import { useApi } from "../../lib/use_api.js";
import { RecentIncidents } from "../history/incidents.js";
import { Problems } from "../problems.js";
import { Busiest } from "./busiest.js";
import { MachineCharts } from "./charts.js";
import { Containers } from "./containers.js";
import { Details } from "./details.js";
import { Health } from "./health.js";

/** @param {{ filesystems: FileSystemUsage[], notices: Notice[], isStale: boolean }} props */
function FileSystems({ filesystems, notices, isStale }) {
  if (!filesystems.length) return null;
  const items = filesystems.map((filesystem) => {
    const { path, percent, size_bytes: size, used_bytes: used } = filesystem;
    const alerts = notices.filter(
      ({ subject }) => subject?.kind === "filesystem" && subject.name === path,
    );
    const tone = isStale ? "gone" : alerts[0]?.severity; // the worst comes first
    return html`
      <li key=${path}>
        <b>${path}</b><span>${formatPercent(percent)}</span>
        <${Bar} percent=${percent} tone=${tone} />
        <small>${formatUsage(filesystem)}</small><small>${formatBytes(size - used)} free</small>
      </li>`;
  });
  return html`<${Card} id="filesystems" title="File systems" isStale=${isStale}><ul>${items}</ul><//>`;
}

/** @param {{ machine: Machine, facts?: { label: string, text: string }[] }} props */
function Facts({ machine, facts = [] }) {
  const rows = [
    ...facts,
    { label: "Address", text: machine.address },
    { label: "Tags", text: formatTags(machine).join(", ") },
    { label: "PrioMon", text: machine.release ?? "" },
  ].filter(({ text }) => text);
  return html`
    <${Card} id="facts" title="About this machine">
      <dl class="pairs">${rows.map(({ label, text }) => html`<dt>${label}</dt><dd>${text}</dd>`)}</dl>
    <//>`;
}

/** @param {{ machine: Machine }} props */
export function MachineView({ machine }) {
  const cluster = useCluster();
  const { name } = machine;
  const { data, error } = useApi(`v1/nodes/${pathSegment(name)}`);
  const { facts, health, filesystems = [] } = data?.nodes.at(-1) ?? {};
  const isOutdated = isStale(machine) || Boolean(error);
  const notices = cluster.notices.filter(({ node }) => node === name);
  const effects = cluster.notices.filter(
    ({ node, cause }) => cause && node !== name && notices.some(({ id }) => id === cause),
  );
  const lead = [
    describeMachineState(machine),
    hostOf(machine),
    cluster.summaries.get(name)?.os,
    machine.self && "serves this page",
  ];
  return html`
    <${ViewHeader} title=${name} tone=${machineTone(machine, machineProblems(notices).get(name))} lead=${lead.filter(Boolean).join(" · ")}>
      <${Button} icon="silence" onClick=${() => showDialog(SilenceDialog, { name })}>Silence<//>
      ${isOff(machine) && html`<${Button} icon="remove" onClick=${() => showDialog(RemoveMachineDialog, { name })}>Remove<//>`}
    <//>
    <${Problems} notices=${[...notices, ...effects]} about=${name} />
    <${ErrorLine} prefix="Cannot load the details" error=${error} />
    <div class="with-sidebar machine">
      <div class="stack">
        <${MachineCharts} machine=${machine} filesystems=${filesystems} />
        ${health?.containers && html`<${Containers} machine=${name} isStale=${isOutdated} />`}
        <${Busiest} machine=${name} />
        <${RecentIncidents} about=${name} />
      </div>
      <div class="stack">
        ${health?.summary && html`<${Health} machine=${name} isStale=${isOutdated} health=${health} />`}
        <${FileSystems} filesystems=${filesystems} notices=${notices} isStale=${isOutdated} />
        <${Facts} machine=${machine} facts=${facts?.rows} />
        <${Details} machine=${machine} />
      </div>
    </div>`;
}
