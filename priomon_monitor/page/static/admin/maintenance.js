// The card that lists the silences in effect and the planned ones.

import { Button } from "../components/button.js";
import { ConfirmDialog, showDialog } from "../components/dialog.js";
import { Card } from "../components/layout.js";
import { Message, shellQuote } from "../components/text.js";
import { send } from "../lib/api.js";
import { agentTime } from "../lib/cluster.js";
import { formatExactDuration, formatTime } from "../lib/format.js";
import { html } from "../lib/preact.js";
import { Item, ItemList } from "./item.js";
import { describeRepetition, MaintenanceDialog, removePlan } from "./maintenance_form.js";

/** @param {Json} silence */
const targetOf = ({ rule, subject, nodes }) => [rule, subject, nodes].filter(Boolean).join(" on ");

/** @param {{ silence: Json }} props */
function EndSilenceDialog({ silence }) {
  const { nodes, subject, rule } = silence;
  return html`
    <${ConfirmDialog}
      title="End the silence of ${targetOf(silence)}?"
      action="End silence"
      kind="primary"
      command="priomon alerts silence ${shellQuote(nodes)} --end"
      onConfirm=${() => send("v1/silences", { nodes, subject, rule, seconds: 0 })}
    >
      <p>Alerts that are firing will be sent. A silence that repeats keeps its later windows.</p>
    <//>`;
}

/** @param {{ plan: Json }} props */
function RemovePlanDialog({ plan }) {
  return html`
    <${ConfirmDialog}
      title="Remove the planned silence of ${targetOf(plan)}?"
      action="Remove silence"
      command="priomon alerts silence ${shellQuote(plan.nodes)} --remove"
      onConfirm=${() => removePlan(plan)}
    >
      <p>This cancels ${plan.cron ? "all of its windows" : "its window"}.</p>
    <//>`;
}

/** @param {{ silence: Json }} props */
function SilenceItem({ silence }) {
  const actions = { End: () => showDialog(EndSilenceDialog, { silence }) };
  const end = formatTime(Math.round((agentTime() + silence.seconds) / 60) * 60, agentTime());
  return html`
    <${Item} name=${targetOf(silence)} tone="paused" actions=${actions}>
      <small>Silenced until ${end}</small>
      ${silence.reason && html`<small>${silence.reason}</small>`}
    <//>`;
}

/** @param {{ plan: Json }} props */
function PlanItem({ plan }) {
  const actions = {
    Edit: () => showDialog(MaintenanceDialog, { plan }),
    Remove: () => showDialog(RemovePlanDialog, { plan }),
  };
  const start = plan.cron
    ? describeRepetition(plan)
    : `From ${formatTime(plan.starts_unix_seconds, agentTime())}`;
  return html`
    <${Item} name=${targetOf(plan)} tone="planned" actions=${actions}>
      <small><${Message} text="${start}, for ${formatExactDuration(plan.seconds)}" /></small>
      ${plan.reason && html`<small>${plan.reason}</small>`}
    <//>`;
}

/** @param {{ silences: Json[], plans: Json[] }} props */
export function MaintenanceCard({ silences, plans }) {
  const add = html`<${Button} icon="add" onClick=${() => showDialog(MaintenanceDialog, {})}>Add silence<//>`;
  const items = [
    ...silences.map((silence) => html`<${SilenceItem} silence=${silence} />`),
    ...plans.map((plan) => html`<${PlanItem} key=${plan.id} plan=${plan} />`),
  ];
  return html`
    <${Card} id="silences" title="Silences" aside=${add}>
      <${ItemList} items=${items} empty="Nothing is silenced, and no silence is planned." />
    <//>`;
}
