// The dialog that adds or edits a heartbeat.

import { Choice } from "../components/button.js";
import { closeDialog, showDialog } from "../components/dialog.js";
import { Field } from "../components/field.js";
import { shellQuote } from "../components/text.js";
import { pathSegment, send } from "../lib/api.js";
import { formatExactDuration } from "../lib/format.js";
import { html } from "../lib/preact.js";
import { useApi } from "../lib/use_api.js";
import {
  browserTimezone,
  DependsField,
  Folded,
  FormDialog,
  PendingDialog,
  TimezoneField,
} from "./form.js";
import { PingDialog } from "./ping_dialog.js";
import { useForm } from "./use_form.js";

const SCHEDULES = [
  ["every", "At an interval"],
  ["cron", "On a cron schedule"],
];

/** @param {Json} heartbeat A row of /v1/heartbeats, or {}. */
function toValues(heartbeat) {
  const duration = (/** @type {number?} */ seconds) =>
    seconds ? formatExactDuration(seconds) : "";
  return {
    name: heartbeat.name ?? "",
    schedule: heartbeat.cron ? "cron" : "every",
    every: duration(heartbeat.every_seconds),
    cron: heartbeat.cron ?? "",
    timezone: heartbeat.timezone ?? browserTimezone(),
    grace: duration(heartbeat.grace_seconds),
    depends: heartbeat.depends?.join(", ") ?? "",
    notify_output: heartbeat.notify_output ?? false,
    token: "",
  };
}

/**
 * Return the fields that differ from the form's first values. A schedule counts as a whole, with
 * its grace period, which the agent would otherwise adapt to it.
 * @param {import("./use_form.js").Form} form
 */
function toChanges(form) {
  const schedule = form.values.schedule === "cron" ? ["cron", "timezone"] : ["every"];
  const keys = ["name", "grace", "depends", "token"].filter(form.isChanged);
  if (["schedule", ...schedule].some(form.isChanged)) keys.push(...schedule, "grace");
  const changes = /** @type {Json} */ (
    Object.fromEntries(keys.map((key) => [key, form.text(key)]))
  );
  if (form.isChanged("notify_output")) changes.notify_output = form.values.notify_output;
  return changes;
}

/**
 * @param {Json | undefined} response That of /v1/heartbeats.
 * @param {string} name
 */
const findHeartbeat = (response, name) =>
  response?.heartbeats.find((/** @type {Json} */ each) => each.name === name);

/** @param {{ title: string, heartbeat: Json }} props */
function HeartbeatForm({ title, heartbeat }) {
  const isNew = heartbeat.name === undefined;
  function read(/** @type {Json} */ response) {
    const current = findHeartbeat(response, heartbeat.name);
    return current && toValues(current);
  }
  const source = isNew ? undefined : { path: "v1/heartbeats", read };
  const form = useForm(toValues(heartbeat), { source });

  function save() {
    if (isNew) return send("v1/heartbeats", { ...toChanges(form), replace: false });
    return send(`v1/heartbeats/${pathSegment(heartbeat.name)}`, toChanges(form), "PATCH");
  }

  const cronFields = html`
    <${Field} label="Cron expression" placeholder="0 3 * * *" help="You can paste the job's whole crontab line." required ...${form.field("cron")} />
    <${TimezoneField} form=${form} />`;
  const intervalField = html`
    <${Field} label="Runs every" placeholder="1d" help="Such as \`15m\`, \`6h\` or \`1w\`." required ...${form.field("every")} />`;
  return html`
    <${FormDialog}
      title=${title}
      action=${isNew ? "Add heartbeat" : "Save"}
      command="priomon heartbeat add ${shellQuote(heartbeat.name ?? "backup")} --every 1d"
      form=${form}
      save=${save}
      onEdit=${(/** @type {string} */ name) => showDialog(HeartbeatDialog, { job: { name } })}
      onSaved=${(/** @type {any} */ result) => (isNew || form.text("token") ? showDialog(PingDialog, result) : closeDialog())}
    >
      ${isNew && html`<${Field} label="Name" placeholder="backup" required ...${form.field("name")} />`}
      <${Choice} label="Schedule" options=${SCHEDULES} value=${form.values.schedule} onChange=${(/** @type {string} */ value) => form.set("schedule", value)} />
      ${form.values.schedule === "cron" ? cronFields : intervalField}
      <${Field}
        label="Grace period"
        placeholder="a tenth of the interval"
        help="How late the job may be, and how long it may run."
        ...${form.field("grace")}
      />
      <${Folded} title="More options" form=${form} names=${["depends", "notify_output"]}>
        <${DependsField} form=${form} />
        <${Field}
          label="Put the output of a failed run in its alert"
          help="Every user and every channel can then read it."
          ...${form.field("notify_output")}
        />
        <${Field}
          label="Ping token"
          placeholder=${isNew ? "random" : "unchanged"}
          help="The end of the ping URL: a UUID from Healthchecks, or a push token from Uptime Kuma."
          ...${form.field("token")}
        />
      <//>
    <//>`;
}

/**
 * Without `job`, the dialog adds a heartbeat.
 * @param {{ job?: { name: string } }} props
 */
export function HeartbeatDialog({ job }) {
  const { data, error } = useApi(job ? "v1/heartbeats" : null, Infinity);
  if (!job) return html`<${HeartbeatForm} title="Add a heartbeat" heartbeat=${{}} />`;
  const title = `Edit ${job.name}`;
  const heartbeat = findHeartbeat(data, job.name);
  return heartbeat
    ? html`<${HeartbeatForm} title=${title} heartbeat=${heartbeat} />`
    : html`<${PendingDialog} title=${title} error=${data ? "this heartbeat has been removed" : error} />`;
}
