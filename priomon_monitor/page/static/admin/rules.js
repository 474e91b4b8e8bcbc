// The card that lists the alert rules.

import { Button } from "../components/button.js";
import { ConfirmDialog, showDialog } from "../components/dialog.js";
import { useFold } from "../components/fold.js";
import { Badge } from "../components/icon.js";
import { Card } from "../components/layout.js";
import { Message, shellQuote } from "../components/text.js";
import { send } from "../lib/api.js";
import { formatExactDuration } from "../lib/format.js";
import { html } from "../lib/preact.js";
import { Item, ItemList } from "./item.js";
import { identityOf, RuleDialog } from "./rule_form.js";

/** @type {Record<string, Tone>} */
const SEVERITY_TONES = { critical: "bad", warning: "warn", off: "gone" };
const COMMON_RULES = ["down", "away", "disk_full", "disk_filling", "memory_full", "reminder"];

/**
 * Return whether a rule is listed before the user asks for all of them.
 * @param {Json} rule
 */
const isProminent = (rule) => rule.shared || !rule.default || COMMON_RULES.includes(rule.rule);

/** @param {Json} rule */
function titleOf({ rule, nodes, subjects }) {
  const scope = [...nodes, ...subjects].join(", ");
  return scope ? `${rule} (${scope})` : rule;
}

/** @param {Json} rule */
function describeRule({ rule, metric, condition, resolves, for_seconds: seconds }) {
  const word = rule === "reminder" && !metric ? "every" : "for";
  const text = seconds ? `${condition}, ${word} ${formatExactDuration(seconds)}` : condition;
  return resolves ? `${text}; resolves ${resolves}` : text;
}

/** @param {{ rule: Json }} props */
function RemoveRuleDialog({ rule }) {
  const { rule: name, nodes, subjects } = rule;
  return html`
    <${ConfirmDialog}
      title="Remove ${titleOf(rule)}?"
      action="Remove rule"
      command="priomon alerts rule ${shellQuote(name)} --remove"
      onConfirm=${() => send("v1/alerts/rules", { remove: name, nodes, subjects })}
    >
      <p>If a built-in or a broader rule has this name, it applies again.</p>
    <//>`;
}

/** @param {{ rule: Json }} props */
function RuleItem({ rule }) {
  const actions = {
    Edit: () => showDialog(RuleDialog, { rule }),
    Remove: rule.shared && (() => showDialog(RemoveRuleDialog, { rule })),
  };
  const badge = html`<${Badge} tone=${SEVERITY_TONES[rule.severity]}>${rule.severity}<//>`;
  return html`
    <${Item} name=${titleOf(rule)} badge=${badge} actions=${actions}>
      <small><${Message} text=${describeRule(rule)} /></small>
      ${rule.unmatched.length > 0 && html`<small class="error">No machine matches ${rule.unmatched.join(", ")}</small>`}
    <//>`;
}

/** @param {{ rules: Json[] }} props */
export function RulesCard({ rules }) {
  const add = html`<${Button} icon="add" onClick=${() => showDialog(RuleDialog, {})}>Add rule<//>`;
  // Of several rules with the same name and scope, the first applies.
  const identities = rules.map(identityOf);
  const applied = rules.filter((rule, index) => identities.indexOf(identityOf(rule)) === index);
  const prominent = applied.filter(isProminent);
  const others = applied.filter((rule) => !isProminent(rule));
  const [shown, foldButton] = useFold([...prominent, ...others], prominent.length);
  const items = shown.map((rule) => html`<${RuleItem} key=${identityOf(rule)} rule=${rule} />`);
  const buttons = html`<div class="actions">${foldButton}${add}</div>`;
  return html`<${Card} id="rules" title="Alert rules" aside=${buttons}><${ItemList} items=${items} /><//>`;
}
