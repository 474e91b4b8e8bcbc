// The dialog that adds a silence, which starts now, later or repeatedly, or edits one.

import { Choice } from "../components/button.js";
import { showDialog } from "../components/dialog.js";
import { Field } from "../components/field.js";
import { shellQuote } from "../components/text.js";
import { send } from "../lib/api.js";
import { DAY_SECONDS } from "../lib/format.js";
import { html } from "../lib/preact.js";
import {
  browserTimezone,
  Folded,
  FormDialog,
  SuggestingField,
  TimezoneField,
  useNames,
} from "./form.js";
import { useForm } from "./use_form.js";

/** @typedef {import("./use_form.js").Form} Form */

const STARTS = [
  ["now", "Now"],
  ["later", "Later"],
  ["repeatedly", "Repeatedly"],
];
const UNIT_SECONDS = { days: DAY_SECONDS, hours: 3600, minutes: 60 };
const UNITS = Object.entries(UNIT_SECONDS).map(([name, seconds]) => [String(seconds), name]);
const WEEKDAYS = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"];
const TARGET_KEYS = ["nodes", "subject", "rule"];
const CUSTOM_CRON = "cron";
/** Each value but the last is the day of the week in a cron expression. */
const REPEATS = [
  ["*", "Every day"],
  ...WEEKDAYS.map((day) => [day.slice(0, 3).toLowerCase(), `${day}s`]),
  [CUSTOM_CRON, "Cron schedule"],
];

/**
 * Return the controls' values for a cron expression.
 * @param {string} cron
 */
function readCron(cron) {
  const [, minute, hour, repeat] = cron.match(/^(\d+) (\d+) \* \* (\S+)$/) ?? [];
  if (!REPEATS.some(([value]) => value === repeat))
    return { cron, repeat: CUSTOM_CRON, time: "02:00" };
  return { cron, repeat, time: `${hour.padStart(2, "0")}:${minute.padStart(2, "0")}` };
}

/**
 * Describe when a plan repeats, such as "Sundays at 02:00 (Europe/Berlin)".
 * @param {Json} plan
 */
export function describeRepetition({ cron, timezone }) {
  const { repeat, time } = readCron(cron);
  const days = Object.fromEntries(REPEATS)[repeat];
  return `${repeat === CUSTOM_CRON ? `At \`${cron}\`` : `${days} at ${time}`} (${timezone})`;
}

/** @param {Json} plan A row of /v1/silences, or some of its keys. */
function toValues({
  nodes = "",
  subject = "",
  rule = "",
  reason = "",
  seconds = 3600,
  at,
  cron,
  timezone,
}) {
  const unit = Object.values(UNIT_SECONDS).find((each) => seconds % each === 0) ?? 60;
  // Swedish dates have the format that the control needs.
  const localTime = at ? new Date(at * 1000).toLocaleString("sv", { timeZone: timezone }) : "";
  return {
    nodes,
    subject,
    rule,
    reason,
    start: (cron && "repeatedly") || (at && "later") || "now",
    at: localTime.replace(" ", "T").replace(/:00$/, ""),
    ...readCron(cron ?? "0 2 * * sun"),
    timezone: timezone ?? browserTimezone(),
    length: String(Math.ceil((100 * seconds) / unit) / 100),
    unit: String(unit),
  };
}

/** @param {Form} form */
function toSchedule({ values: { start, at, repeat, time, cron, timezone } }) {
  if (start === "now") return {};
  if (start === "later") return { at, timezone };
  const [hour, minute] = time.split(":").map(Number);
  return { cron: repeat === CUSTOM_CRON ? cron : `${minute} ${hour} * * ${repeat}`, timezone };
}

/** @param {Json} plan A plan, or a running silence, which has no `id`. */
export const removePlan = ({ id, nodes, subject, rule }) =>
  send("v1/silences", { nodes, subject, rule, ...(id ? { remove: true, id } : { seconds: 0 }) });

/**
 * Return the values that a silence has now, or nothing if it is gone.
 * @param {Json} plan
 * @param {Json} response That of /v1/silences.
 */
function readSilence(plan, { silences, maintenance }) {
  const current = (plan.id ? maintenance : silences).find((/** @type {Json} */ each) =>
    ["id", ...TARGET_KEYS].every((key) => each[key] === plan[key]),
  );
  // A running silence gets shorter by itself.
  return (
    current &&
    toValues(plan.id ? current : { ...current, seconds: Math.max(current.seconds, plan.seconds) })
  );
}

/** @param {{ form: Form }} props */
function ScheduleFields({ form }) {
  const { start, repeat } = form.values;
  if (start === "now") return null;
  const timezone = html`<${TimezoneField} form=${form} />`;
  if (start === "later") {
    return html`<${Field} label="Starts" type="datetime-local" required ...${form.field("at")} />${timezone}`;
  }
  const time =
    repeat === CUSTOM_CRON
      ? html`<${Field} label="Expression" required ...${form.field("cron")} />`
      : html`<${Field} label="Starts at" type="time" required ...${form.field("time")} />`;
  return html`
    <div class="pair"><${Field} label="Repeats" options=${REPEATS} ...${form.field("repeat")} />${time}</div>
    ${timezone}`;
}

/**
 * `nodes` is the initial target of a new silence. With `plan`, the dialog replaces that plan.
 * @param {{ nodes?: string, plan?: Json }} props
 */
export function MaintenanceDialog({ nodes, plan }) {
  const form = useForm(toValues(plan ?? { nodes }), {
    aliases: { seconds: "length", for: "length" },
    source: plan && { path: "v1/silences", read: (response) => readSilence(plan, response) },
  });
  const { machines, tags, checks } = useNames();

  function save() {
    const { length, unit } = form.values;
    const texts = [...TARGET_KEYS, "reason"].map((key) => [key, form.text(key) ?? ""]);
    return send("v1/silences", {
      ...Object.fromEntries(texts),
      seconds: Math.round(length * unit),
      ...toSchedule(form),
      replace: false,
      edits: plan,
    });
  }

  let action = form.values.start === "now" ? "Start silence" : "Plan silence";
  if (plan) action = "Save";
  return html`
    <${FormDialog}
      title=${plan ? "Edit silence" : "Add silence"}
      action=${action}
      command="priomon alerts silence ${shellQuote(nodes ?? "web-1")} --at 'sat 02:00' --for 2h"
      form=${form}
      save=${save}
      onEdit=${(/** @type {Json} */ existing) => showDialog(MaintenanceDialog, { plan: existing })}
    >
      <${SuggestingField}
        label="Machines, checks or heartbeats"
        help="Names, tags or patterns such as \`web-*\`, separated by commas. Whatever depends on them is silenced too."
        suggestions=${[...machines, ...tags, ...checks]}
        required
        ...${form.field("nodes")}
      />
      <${Choice} label="Start" options=${STARTS} value=${form.values.start} onChange=${(/** @type {string} */ value) => form.set("start", value)} />
      <${ScheduleFields} form=${form} />
      <div class="pair">
        <${Field} label="Lasts" type="number" min="0.01" step="any" required ...${form.field("length")} />
        <${Field} label="Unit" options=${UNITS} ...${form.field("unit")} />
      </div>
      <${Field} label="Reason" help="The status page never shows it." ...${form.field("reason")} />
      <${Folded} title="Silence only some alerts" form=${form} names=${["subject", "rule"]}>
        <${Field} label="Only this part of a machine" help="A mount point, container, unit or disk." ...${form.field("subject")} />
        <${Field} label="Only this rule" placeholder="disk_full" ...${form.field("rule")} />
      <//>
    <//>`;
}
