// The view of one check: its response time, its uptime, and what each machine saw.

import { ChartCard } from "../../components/chart.js";
import { Card, Figures } from "../../components/layout.js";
import { Named } from "../../components/named.js";
import { PeriodToolbar, usePeriod } from "../../components/period.js";
import { DailyStrip, StripAxis, useRecentStrips } from "../../components/strip.js";
import { Table } from "../../components/table.js";
import { ErrorLine, Message } from "../../components/text.js";
import { pathSegment } from "../../lib/api.js";
import { useCluster } from "../../lib/cluster.js";
import {
  DAY_SECONDS,
  formatExactDuration,
  formatFullDate,
  formatResponseTime,
} from "../../lib/format.js";
import { html } from "../../lib/preact.js";
import { machineHash } from "../../lib/router.js";
import { checkState } from "../../lib/states.js";
import { useApi } from "../../lib/use_api.js";
import { useHistory } from "../../lib/use_history.js";
import { RecentIncidents, useOutages } from "../history/incidents.js";
import { certificateFigure, uptimeFigures } from "./figures.js";
import { CheckHeader } from "./header.js";

const RESPONSE_TIME = { name: "response_time", unit: "ms", bound: 1 };

/** @type {import("../../components/table.js").Column<CheckResult>[]} */
const RESULT_COLUMNS = [
  {
    title: "Machine",
    cell(result) {
      const { label, tone } = checkState(result);
      return html`<${Named} tone=${tone} state=${label} name=${result.node} href=${machineHash(result.node)}>${result.location}<//>`;
    },
  },
  {
    title: "Result",
    cell: (result) => html`<${Message} text=${result.reason || checkState(result).label} />`,
  },
  {
    title: "Response",
    class: "number",
    cell: (result) => formatResponseTime(result.response_seconds),
  },
];

/** @param {{ check: Check }} props */
function ResponseChart({ check }) {
  const period = usePeriod(DAY_SECONDS);
  const { history, error } = useHistory(`v1/checks/${pathSegment(check.name)}/history`, period);
  const outages = useOutages(check.name, period, ["check_down"]);
  return html`
    <${PeriodToolbar} title="History" period=${period} start=${history?.times[0]} />
    <${ErrorLine} prefix="Cannot load the history" error=${error} />
    <${ChartCard} title="Response time" metric=${RESPONSE_TIME} colour=${1} outages=${outages}
      value=${formatResponseTime(check.response_seconds)} times=${history?.times}
      series=${history?.metrics[RESPONSE_TIME.name]}>
      <p class="empty">No response has been recorded in this period.</p>
    <//>`;
}

/**
 * The number that fails a condition. The agent gives it only to admins.
 * @param {{ check: Check }} props
 */
function FoundValue({ check }) {
  const { data } = useApi(`v1/checks/${pathSegment(check.name)}`);
  return data?.found && html`<p class="note">In this machine's last probe, ${data.found}.</p>`;
}

/** @param {{ check: Check }} props */
function RuleOffNote({ check }) {
  const query = new URLSearchParams({ rule: "check_down", subject: check.name });
  const isOff = useApi(`v1/alerts/route?${query}`).data?.alert.severity === "off";
  const text = "The rule `check_down` is off for this check, so an outage sends no alert.";
  return isOff && html`<p class="callout" data-tone="warn"><${Message} text=${text} /></p>`;
}

/** @param {{ check: Check }} props */
export function CheckView({ check }) {
  const hasHistory = useCluster().has_history && !check.node;
  const stripOf = useRecentStrips();
  const { target, every_seconds: interval, certificate_expires: expires } = check;
  const description =
    target && interval ? `Checks ${target} every ${formatExactDuration(interval)}` : "";
  const certificate = expires !== null && {
    label: "Certificate",
    note: `valid until ${formatFullDate(expires)}`,
    ...certificateFigure(check),
  };
  const figures = [
    { label: "Response time", value: formatResponseTime(check.response_seconds) },
    ...uptimeFigures(check),
    ...(certificate ? [certificate] : []),
  ];
  return html`
    <${CheckHeader} check=${check} description=${description} />
    ${!check.node && html`<${RuleOffNote} check=${check} />`}
    ${check.state === "down" && !check.node && html`<${FoundValue} check=${check} />`}
    <${Figures} figures=${figures} />
    <div class="cards">
      <${Card} class="large-strip" title="Last hour">
        ${stripOf(check)}<${StripAxis} from="1 hour ago" to="now" />
      <//>
      <${Card} class="large-strip" title="Last 30 days">
        <${DailyStrip} days=${check.days} /><${StripAxis} from="30 days ago" to="today" />
      <//>
    </div>
    ${hasHistory && html`<${ResponseChart} check=${check} />`}
    <div class="cards">
      ${
        check.results.length > 0 &&
        html`
          <${Card} id="results" title="What each machine saw">
            <${Table} label="Results" columns=${RESULT_COLUMNS} rows=${check.results}
              rowKey=${(/** @type {CheckResult} */ { node }) => node} />
          <//>`
      }
      ${hasHistory && html`<${RecentIncidents} about=${check.name} />`}
    </div>`;
}
