// The card that lists the notification channels.

import { Button } from "../components/button.js";
import { ConfirmDialog, showDialog } from "../components/dialog.js";
import { Mark } from "../components/icon.js";
import { Card } from "../components/layout.js";
import { ErrorLine, shellQuote } from "../components/text.js";
import { send } from "../lib/api.js";
import { formatDuration } from "../lib/format.js";
import { html, useState } from "../lib/preact.js";
import { ChannelDialog } from "./channel_form.js";
import { Item, ItemList } from "./item.js";

/**
 * Describe the last message that this agent sent, or else the last one of any agent.
 * @param {Json} channel
 * @returns {[Tone, string]}
 */
function describeDelivery({ arrived, answer, warning, seconds, delivered_seconds: delivered }) {
  if (arrived === null) {
    if (delivered === null) return ["gone", "Not used recently"];
    return ["fine", `Worked ${formatDuration(delivered)} ago`];
  }
  const details = `${formatDuration(seconds)} ago: ${answer}`;
  if (!arrived) return ["bad", `Failed ${details}`];
  return warning ? ["warn", `Worked in part ${details}`] : ["fine", `Worked ${details}`];
}

/** @param {{ channel: Json }} props */
function RemoveChannelDialog({ channel: { id, name, label } }) {
  return html`
    <${ConfirmDialog}
      title="Remove ${name ?? label}?"
      action="Remove channel"
      command="priomon alerts notify ${shellQuote(name ?? label)} --remove"
      onConfirm=${() => send("v1/alerts/channels", { remove: id })}
    >
      <p>No machine will send alerts there. To add it again, you need its address.</p>
    <//>`;
}

/** @param {{ channel: Json }} props */
function ChannelItem({ channel }) {
  const [test, setTest] = useState(/** @type {{ isRunning?: boolean, error?: string }} */ ({}));
  async function sendTest() {
    if (test.isRunning) return;
    setTest({ isRunning: true });
    setTest(await send("v1/alerts/test", { channel: channel.id ?? channel.label }));
  }
  const isShared = channel.id !== null;
  const [tone, delivery] = describeDelivery(channel);
  const actions = {
    Test: sendTest,
    Edit: isShared && (() => showDialog(ChannelDialog, { channel })),
    Remove: isShared && (() => showDialog(RemoveChannelDialog, { channel })),
  };
  return html`
    <${Item} name=${channel.name ?? channel.label} tone=${tone} actions=${actions}>
      <small>Gets ${channel.filter_text}${channel.name && ` through ${channel.channel}`}${!isShared && " (from this machine's settings file)"}</small>
      ${channel.quiet_hours && html`<small>Warnings wait during ${channel.quiet_hours}</small>`}
      <small class=${tone === "bad" ? "error" : ""}>${test.isRunning ? "Sending a test…" : delivery}</small>
      <${ErrorLine} error=${test.error} />
    <//>`;
}

/** @param {{ channels: Json[] }} props */
export function ChannelsCard({ channels }) {
  const add = html`<${Button} icon="add" onClick=${() => showDialog(ChannelDialog, {})}>Add channel<//>`;
  const items = channels.map(
    (channel) => html`<${ChannelItem} key=${channel.id ?? channel.label} channel=${channel} />`,
  );
  return html`
    <${Card} id="channels" title="Notifications" aside=${add}>
      <${ItemList} items=${items} empty=${html`<${Mark} tone="warn" /> No channels yet, so alerts are not sent anywhere.`} />
    <//>`;
}
