// The view of one job: its runs, and how to ping its heartbeat. Admins can read a run's output.

import { Button } from "../../components/button.js";
import { useFold } from "../../components/fold.js";
import { Mark } from "../../components/icon.js";
import { Card, Figures } from "../../components/layout.js";
import { Bar } from "../../components/meter.js";
import { DailyStrip, StripAxis } from "../../components/strip.js";
import { Table } from "../../components/table.js";
import { Command, ErrorLine, LoginLink, pingCommand } from "../../components/text.js";
import { agentUrl, pathSegment } from "../../lib/api.js";
import { agentTime, useIsAdmin } from "../../lib/cluster.js";
import { formatExactDuration, formatTime } from "../../lib/format.js";
import { html, useMemo, useState } from "../../lib/preact.js";
import { useApi } from "../../lib/use_api.js";
import { uptimeFigures } from "../checks/figures.js";
import { CheckHeader } from "../checks/header.js";
import { RecentIncidents } from "../history/incidents.js";
import {
  describeLastRun,
  describeNextRun,
  describeResult,
  describeRunTime,
  RUN_TONES,
  timeOf,
} from "./runs.js";

const RUNS_AT_FIRST = 10;

/** @param {{ path: string }} props */
function Output({ path }) {
  const isAdmin = useIsAdmin();
  const { data, error } = useApi(isAdmin ? path : null, Infinity);
  if (!isAdmin)
    return html`<p class="output"><${LoginLink} /> to see the output. It may contain secrets.</p>`;
  if (data) return html`<pre class="output">${data.output.join("\n")}</pre>`;
  return html`<${ErrorLine} prefix="Cannot show the output" error=${error} />`;
}

/** @param {{ runs: Run[], path: string }} props */
function RunTable({ runs, path }) {
  const [shown, foldButton] = useFold(runs, RUNS_AT_FIRST);
  const [openId, setOpenId] = useState("");
  const longest = Math.max(...runs.map((run) => run.duration_seconds ?? 0));

  /** @type {import("../../components/table.js").Column<Run>[]} */
  const columns = [
    {
      title: "Time",
      class: "time",
      cell: (run) =>
        html`<div class="named"><${Mark} tone=${RUN_TONES[run.result]} />${formatTime(timeOf(run), agentTime())}</div>`,
    },
    {
      title: "Result",
      cell: (run) => html`
        ${describeResult(run)}
        ${
          run.has_output &&
          html`<${Button} kind="quiet" icon="next" aria-expanded=${run.id === openId}
            onClick=${() => setOpenId(run.id === openId ? "" : run.id)}>Output<//>`
        }`,
    },
    {
      title: "Duration",
      class: "number",
      cell: (run) => html`
        <div class="duration">
          ${run.duration_seconds ? html`<${Bar} percent=${(100 * run.duration_seconds) / longest} tone=${RUN_TONES[run.result]} />` : ""}
          <span>${describeRunTime(run)}</span>
        </div>`,
    },
  ];
  return html`
    <${Card} id="runs" title="Runs" aside=${foldButton}>
      <${Table} label="Runs" columns=${columns} rows=${shown} empty="No run has been reported yet."
        rowKey=${(/** @type {Run} */ { id }) => id}
        rowTone=${(/** @type {Run} */ { result }) => RUN_TONES[result]}
        detail=${(/** @type {Run} */ { id }) => id === openId && html`<${Output} path="${path}/${id}/output" />`} />
    <//>`;
}

/** @param {{ path: string | null }} props */
function PingCommand({ path }) {
  if (!path) return html`<p><${LoginLink} /> to see the ping URL.</p>`;
  return html`
    <p>Start the job like this, with your own <code>COMMAND</code>:</p>
    <${Command} text=${pingCommand([agentUrl(path.slice(1))])} />`;
}

/** @param {{ job: Check }} props */
export function JobView({ job }) {
  const path = `v1/heartbeats/${pathSegment(job.name)}/runs`;
  const { data, error } = useApi(path, 5);
  const dueIn = data?.heartbeat.due_in_seconds ?? null;
  const due = useMemo(() => (dueIn === null ? null : agentTime() + dueIn), [data]);
  /** @type {Run[]} */
  const runs = data?.runs ?? [];
  const success = runs.find(({ result }) => result === "succeeded");
  const noteOf = (/** @type {number | null | undefined} */ time) =>
    time && formatTime(time, agentTime());
  const figures = [
    { label: "Last run", value: describeLastRun(data), note: runs[0] && describeResult(runs[0]) },
    {
      label: "Last success",
      value: success ? describeLastRun({ runs: [success] }) : "–",
      note: noteOf(success?.ended),
    },
    { label: "Next run", value: describeNextRun(due), note: noteOf(due) },
    ...uptimeFigures(job).slice(-1),
  ];
  const grace = data
    ? `, with a grace period of ${formatExactDuration(data.heartbeat.grace_seconds)}`
    : "";
  return html`
    <${CheckHeader} check=${job} description="Runs ${job.target}${grace}" />
    <${ErrorLine} prefix="Cannot load the runs" error=${error} />
    <${Figures} figures=${figures} />
    <div class="with-sidebar">
      <div class="stack">
        ${data && html`<${RunTable} runs=${runs} path=${path} />`}
        <${RecentIncidents} about=${job.name} />
      </div>
      <div class="stack">
        ${data && html`<${Card} id="ping" title="Report a run"><${PingCommand} path=${data.heartbeat.ping_path} /><//>`}
        <${Card} class="large-strip" title="Last 30 days">
          <${DailyStrip} days=${job.days} /><${StripAxis} from="30 days ago" to="today" />
        <//>
      </div>
    </div>`;
}
