// The dialog that adds or edits an alert rule.

import { showDialog } from "../components/dialog.js";
import { Field } from "../components/field.js";
import { Message, shellQuote } from "../components/text.js";
import { get, send } from "../lib/api.js";
import { useCluster } from "../lib/cluster.js";
import { formatExactDuration, metricTitle } from "../lib/format.js";
import { html } from "../lib/preact.js";
import { FormDialog, SuggestingField, useNames } from "./form.js";
import { useForm } from "./use_form.js";

/** @typedef {import("./use_form.js").Form} Form */

const SEVERITIES = [
  ["warning", "Warning"],
  ["critical", "Critical"],
  ["off", "Off"],
];
const IDENTITY_KEYS = ["rule", "nodes", "subjects"]; // together, these identify a rule
const NEW_RULE = {
  rule: "",
  severity: "warning",
  nodes: [],
  subjects: [],
  keys: ["metric", "above", "below", "within", "for", "average", "severity", "nodes", "advice"],
};

/** @param {Json} rule */
export const identityOf = ({ rule, nodes, subjects }) =>
  JSON.stringify([rule, nodes.toSorted(), subjects.toSorted()]);

/** @param {Json} rule A row of /v1/alerts. */
function toValues(rule) {
  const duration = (/** @type {number?} */ seconds) =>
    seconds ? formatExactDuration(seconds) : "";
  return {
    rule: rule.rule,
    severity: rule.severity,
    metric: rule.metric ?? "",
    above: String(rule.above ?? ""),
    below: String(rule.below ?? ""),
    resolve_at: String(rule.resolve_at ?? ""),
    within: duration(rule.within_seconds),
    for: rule.for_seconds === 0 ? "0s" : duration(rule.for_seconds),
    average: Boolean(rule.average),
    nodes: rule.nodes.join(", "),
    subjects: rule.subjects.join(", "),
    advice: rule.advice ?? "",
  };
}

/**
 * Return the request's body. An edit leaves out unchanged keys, because setting a key can have an
 * effect of its own: `away` with a severity also covers machines that are exempt from `down`.
 * @param {Form} form
 * @param {boolean} isSameRule
 */
function toBody(form, isSameRule) {
  const read = (/** @type {string} */ key) =>
    key === "average" ? form.values.average || null : form.text(key);
  const keys = Object.keys(form.values).filter((key) => {
    if (IDENTITY_KEYS.includes(key)) return form.text(key);
    return form.isChanged(key) || (read(key) && !isSameRule);
  });
  return Object.fromEntries(keys.map((key) => [key, read(key)])); // null resets a key
}

/** @param {{ form: Form }} props */
function ThresholdFields({ form }) {
  const { metrics } = useCluster();
  const { metric } = form.values;
  const names = new Set([...metrics.map(({ name }) => name), metric].filter(Boolean));
  const options = [["", "Choose a metric"], ...[...names].map((name) => [name, metricTitle(name)])];
  const unit = metrics.find(({ name }) => name === metric)?.unit;
  const suffix = unit ? ` (${unit})` : "";
  return html`
    <${Field} label="Metric" options=${options} required ...${form.field("metric")} />
    <div class="pair">
      <${Field} label="At or above${suffix}" ...${form.field("above")} />
      <${Field} label="At or below${suffix}" ...${form.field("below")} />
    </div>
    <${Field}
      label="Resolve at${suffix}"
      placeholder="one error bound from the threshold"
      ...${form.field("resolve_at")}
    />
    <${Field}
      label="Forecast"
      placeholder="none"
      help="With a time such as \`12h\`, the rule fires if the value will rise to the threshold that soon."
      ...${form.field("within")}
    />`;
}

/** @param {{ form: Form, keys: string[] }} props */
function ScopeFields({ form, keys }) {
  const { machines, tags, checks } = useNames();
  const isAboutMachines = keys.includes("nodes");
  const isAboutStorage = form.values.metric === "storage";
  const nodes = html`
    <${SuggestingField}
      label="Only on machines"
      placeholder="all machines"
      help="Names, patterns such as \`db-*\` or tags, separated by commas."
      suggestions=${[...machines, ...tags]}
      ...${form.field("nodes")}
    />`;
  let label = isAboutMachines
    ? "Only for containers, units or disks"
    : "Only for checks, heartbeats or locations";
  if (isAboutStorage) label = "Only for file systems";
  const subjects = html`
    <${SuggestingField}
      label=${label}
      placeholder="all"
      suggestions=${isAboutMachines ? [] : checks}
      ...${form.field("subjects")}
    />`;
  return [isAboutMachines && nodes, (keys.includes("subjects") || isAboutStorage) && subjects];
}

/**
 * Without `rule`, a row of /v1/alerts, the dialog adds a threshold on a metric.
 * @param {{ rule?: Json }} props
 */
export function RuleDialog({ rule }) {
  const { keys } = rule ?? NEW_RULE;
  function read(/** @type {Json} */ { rules }) {
    const identity = rule && identityOf(rule);
    const current = rules.find((/** @type {Json} */ each) => identityOf(each) === identity);
    return current && toValues(current);
  }
  const form = useForm(toValues(rule ?? NEW_RULE), { source: rule && { path: "v1/alerts", read } });
  const isSameRule = rule !== undefined && !IDENTITY_KEYS.some(form.isChanged);
  // An exception can get other machines or subjects. A general rule stays, and gets an exception.
  const isException = rule?.shared && rule.nodes.length + rule.subjects.length > 0;
  const isNew = !isSameRule && !(isException && !form.isChanged("rule"));
  const hasThreshold = keys.includes("metric");
  const isReminder = rule?.rule === "reminder" && !hasThreshold;

  async function save() {
    const body = toBody(form, isSameRule);
    // Even for some machines only, it would override the rule that has this name.
    const rules = body.rule === rule?.rule ? [] : ((await get("v1/alerts")).result?.rules ?? []);
    const existing = rules.findLast((/** @type {Json} */ each) => each.rule === body.rule);
    const asNew = isSameRule ? {} : { replace: false, edits: isNew ? undefined : rule };
    if (!existing) return send("v1/alerts/rules", { ...body, ...asNew });
    const error = `the rule ${body.rule} exists; choose another name, or edit it`;
    const twin = rules.find(
      (/** @type {Json} */ each) => identityOf(each) === identityOf(existing),
    );
    return { field: "rule", error, existing: twin };
  }

  let action = "Add rule";
  if (rule) action = isNew ? "Save as new rule" : "Save";
  const heading = hasThreshold
    ? html`<${Field} label="Name" placeholder="high_cpu" required ...${form.field("rule")} />`
    : html`<p class="note">Applies when <${Message} text=${rule?.condition} />.</p>`;
  return html`
    <${FormDialog}
      title=${rule ? `Edit ${rule.rule}` : "Add a rule"}
      action=${action}
      command="priomon alerts rule ${shellQuote(rule?.rule ?? "memory_full")} --for 10m"
      form=${form}
      save=${save}
      onEdit=${(/** @type {Json} */ existing) => showDialog(RuleDialog, { rule: existing })}
    >
      ${heading}
      ${hasThreshold && html`<${ThresholdFields} form=${form} />`}
      <div class="pair">
        <${Field} label="Severity" options=${SEVERITIES} ...${form.field("severity")} />
        <${Field} label=${isReminder ? "Every" : "For at least"} placeholder=${rule ? "default" : "0s"} ...${form.field("for")} />
      </div>
      ${keys.includes("average") && html`<${Field} label="Compare the average over that time" ...${form.field("average")} />`}
      <${ScopeFields} form=${form} keys=${keys} />
      ${keys.includes("advice") && html`<${Field} label="Advice in the notification" ...${form.field("advice")} />`}
      ${rule && isNew && html`<p class="note">This adds a rule, and keeps the one that you opened. Of two rules with one name, the more specific one applies.</p>`}
    <//>`;
}
