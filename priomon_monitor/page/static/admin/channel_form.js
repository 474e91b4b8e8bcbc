// The dialog that adds or edits a notification channel and its filter.

import { Choice } from "../components/button.js";
import { showDialog } from "../components/dialog.js";
import { Field } from "../components/field.js";
import { get, send } from "../lib/api.js";
import { html } from "../lib/preact.js";
import { useApi } from "../lib/use_api.js";
import { FormDialog, SuggestingField, useNames } from "./form.js";
import { useForm } from "./use_form.js";

/** @typedef {import("./use_form.js").Form} Form */

/**
 * `field` describes the control `address`, and `toAddress` turns its text into a channel's address.
 * @type {Record<string, { title: string, field: Json, toAddress: (text: string, form: Form) => string }>}
 */
const KINDS = {
  ntfy: {
    title: "ntfy",
    field: {
      label: "Topic",
      placeholder: "my-secret-topic",
      help: "Subscribe to it in the ntfy app. For your own server, enter the topic's URL.",
    },
    toAddress: (text) => `ntfy:${text.replace(/^ntfy:/, "")}`,
  },
  webhook: {
    title: "Webhook",
    field: {
      label: "URL",
      placeholder: "https://",
      inputmode: "url",
      help: "From Slack, Discord, Teams, Google Chat, Gotify, Mattermost or your own service.",
    },
    toAddress: (text) => text,
  },
  mail: {
    title: "E-mail",
    field: {
      label: "Mail server",
      placeholder: "smtp.example.org",
      help: "Port 465 with TLS is the default. Another port, as in `smtp.example.org:587`, uses STARTTLS.",
    },
    toAddress: toMailAddress,
  },
  other: {
    title: "Other",
    field: {
      label: "Address",
      help: "Any channel address, such as `alertmanager:http://SERVER:9093` or `apprise:URL`.",
    },
    toAddress: (text) => text,
  },
};
/** @type {Record<string, string>} */
const KIND_BY_TYPE = {
  ntfy: "ntfy",
  http: "webhook",
  https: "webhook",
  smtp: "mail",
  smtps: "mail",
};
const SEVERITIES = [
  ["", "Critical alerts and warnings"],
  ["critical", "Only critical alerts"],
  ["warning", "Only warnings"],
];
const MAIL_SERVER = /^(?:(smtps?):\/\/)?([^\s/@?#]+)\/?$/i;
const FILTER_KEYS = ["severity", "rules", "subjects"];
const TIME_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;
const HOURS_WITHOUT_ZONE = /^[\d:]+\s*(-|–|to)\s*[\d:]+$/;

/**
 * @param {string} text
 * @param {Form} form
 */
function toMailAddress(text, form) {
  const [, given, server] = text.match(MAIL_SERVER) ?? [];
  const scheme = given?.toLowerCase() ?? (/:(?!465$)\d+$/.test(server) ? "smtp" : "smtps");
  const user = form.text("user");
  const login = user
    ? `${encodeURIComponent(user)}:${encodeURIComponent(form.values.password)}@`
    : "";
  const recipients = form.values.to
    .split(",")
    .map((/** @type {string} */ each) => encodeURIComponent(each.trim()));
  return `${scheme}://${login}${server}/?to=${recipients.join("&to=")}`;
}

/** @param {{ form: Form }} props */
function AddressFields({ form }) {
  const { kind } = form.values;
  const options = Object.entries(KINDS).map(([key, { title }]) => [key, title]);
  const mailFields = html`
    <div class="pair">
      <${Field} label="User name" ...${form.field("user")} />
      <${Field} label="Password" type="password" autocomplete="new-password" ...${form.field("password")} />
    </div>
    <${Field} label="Send to" type="email" multiple required ...${form.field("to")} />`;
  return html`
    <${Choice} label="Kind of channel" options=${options} value=${kind} onChange=${(/** @type {string} */ value) => form.set("kind", value)} />
    <${Field} required autofocus ...${KINDS[kind].field} ...${form.field("address")} />
    ${kind === "mail" && mailFields}`;
}

/** @param {{ form: Form }} props */
function FilterFields({ form }) {
  const { machines, tags, checks } = useNames();
  const rules = useApi("v1/alerts", Infinity).data?.rules ?? [];
  return html`
    <h3>What this channel gets</h3>
    <${Field} label="Severity" options=${SEVERITIES} ...${form.field("severity")} />
    <${SuggestingField}
      label="Only about"
      placeholder="everything"
      help="Machines, tags, checks, heartbeats or patterns such as \`db-*\`, separated by commas."
      suggestions=${[...machines, ...tags, ...checks]}
      ...${form.field("subjects")}
    />
    <${SuggestingField}
      label="Only from these rules"
      placeholder="all rules"
      suggestions=${[...new Set(rules.map((/** @type {Json} */ { rule }) => rule))]}
      ...${form.field("rules")}
    />
    <${Field}
      label="Quiet hours"
      placeholder="none"
      help="Such as \`22:00-07:00\`, in ${TIME_ZONE} unless you add a time zone. Warnings wait until the hours end."
      ...${form.field("quiet_hours")}
    />`;
}

/** @param {Json} [channel] A row of /v1/alerts. */
function toValues(channel) {
  const filter = channel?.filter ?? {};
  return {
    hasAddress: !channel,
    name: channel?.name ?? "",
    quiet_hours: channel?.quiet_hours ?? "",
    kind: channel ? (KIND_BY_TYPE[channel.kind] ?? "other") : "ntfy",
    address: "",
    user: "",
    password: "",
    to: "",
    severity: filter.severity?.length === 1 ? filter.severity[0] : "",
    rules: filter.rules?.join(", ") ?? "",
    subjects: filter.subjects?.join(", ") ?? "",
  };
}

/**
 * @param {Json | undefined} alerts The response of /v1/alerts.
 * @param {string} id
 */
const findChannel = (alerts, id) =>
  alerts?.channels.find((/** @type {Json} */ each) => each.id === id);

/** @param {string} id */
async function editChannel(id) {
  const channel = findChannel((await get("v1/alerts")).result, id);
  if (channel) showDialog(ChannelDialog, { channel });
}

/**
 * Without `channel`, a row of /v1/alerts, the dialog adds one.
 * @param {{ channel?: Json }} props
 */
export function ChannelDialog({ channel }) {
  function read(/** @type {Json} */ alerts) {
    const current = findChannel(alerts, channel?.id);
    return current && toValues(current);
  }
  const form = useForm(toValues(channel), { source: channel && { path: "v1/alerts", read } });

  async function save() {
    const { hasAddress, kind } = form.values;
    if (hasAddress && kind === "mail" && !MAIL_SERVER.test(form.text("address") ?? ""))
      return { field: "address", error: "expected a server, such as `smtp.example.org:587`" };
    const address = hasAddress ? KINDS[kind].toAddress(form.text("address") ?? "", form) : null;
    const filter = Object.fromEntries(FILTER_KEYS.map((key) => [key, form.text(key)]));
    const hours = (form.text("quiet_hours") ?? "").replace(HOURS_WITHOUT_ZONE, `$& ${TIME_ZONE}`);
    return send("v1/alerts/channels", {
      ...(channel ? { set: channel.id, address } : { add: address }),
      name: form.text("name"),
      filter: FILTER_KEYS.some(form.isChanged) ? filter : null,
      quiet_hours: form.isChanged("quiet_hours") ? hours : null,
    });
  }

  const addressSwitch = html`
    <${Field}
      label="Replace the address"
      help="The saved address is a secret, so it is not shown."
      ...${form.field("hasAddress")}
    />`;
  return html`
    <${FormDialog}
      title=${channel ? `Edit ${channel.name ?? channel.label}` : "Add a channel"}
      action=${channel ? "Save" : "Add channel"}
      command="priomon alerts notify ntfy:my-secret-topic"
      form=${form}
      save=${save}
      onEdit=${editChannel}
    >
      ${channel && addressSwitch}
      ${form.values.hasAddress && html`<${AddressFields} form=${form} />`}
      <${Field} label="Channel name" placeholder="such as phone" required=${Boolean(channel?.name)} ...${form.field("name")} />
      <${FilterFields} form=${form} />
    <//>`;
}
