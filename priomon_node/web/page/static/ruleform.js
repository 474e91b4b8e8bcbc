// The form that adds or edits an alert rule.

import { button } from "./controls.js";
import { make, setText } from "./elements.js";

// The key in the API, the label and the placeholder of each field.
const FIELDS = [
  ["rule", "Name", "high_cpu"],
  ["metric", "Metric", "cpu"],
  ["above", "Alert above", ""],
  ["below", "Alert below", ""],
  ["for", "For at least", "10m"],
  ["nodes", "Only on machines", "db-*"],
  ["subjects", "Only for subjects", "/boot, nginx"],
  ["advice", "Advice in the message", ""],
];
const SEVERITIES = ["warning", "critical", "off"];
const IDENTITY = ["rule", "nodes", "subjects"]; // together, these fields identify a rule

// Return the form's values for a rule as the API lists it.
function valuesOf(rule) {
  const seconds = rule.for_seconds;
  const delay = seconds && seconds % 60 === 0 ? `${seconds / 60}m` : `${seconds}s`;
  const nodes = rule.nodes.join(", ");
  return { ...rule, for: delay, nodes, subjects: rule.subjects?.join(", ") };
}

export class RuleForm {
  #initial = {};
  #isEditing = false;
  #within = null; // the forecast horizon in seconds, which the form keeps without showing it

  // `save` gets the request's body and returns whether the agent accepted it. `onClose` is called
  // after the rule has been saved or the user has cancelled.
  constructor(save, onClose) {
    const [name, ...others] = FIELDS.map(([key, label, placeholder]) => {
      const input = make("input", { name: key, placeholder, required: key === "rule" });
      Object.assign(input, { autocomplete: "off", autocapitalize: "off", spellcheck: false });
      return make("label", {}, label, input);
    });
    const options = SEVERITIES.map((severity) => new Option(severity));
    const severity = make("label", {}, "Severity", make("select", { name: "severity" }, ...options));
    const close = () => {
      this.element.hidden = true;
      onClose();
    };
    this.submit = make("button");
    const cancel = button("Cancel", close);
    this.element = make("form", { hidden: true }, name, severity, ...others, this.submit, cancel);
    this.element.oninput = () => this.#labelSubmitButton();
    this.element.onsubmit = async (event) => {
      event.preventDefault();
      if (await save(this.#body())) close();
    };
  }

  // Show the form, filled in from `rule` or empty.
  open(rule) {
    this.#initial = rule ? valuesOf(rule) : { severity: SEVERITIES[0] };
    this.#isEditing = Boolean(rule);
    this.#within = rule?.within_seconds;
    for (const field of this.element.elements) {
      if (field.name) field.value = this.#initial[field.name] ?? "";
    }
    this.#labelSubmitButton();
    this.element.hidden = false;
    this.element.scrollIntoView({ block: "center" });
    this.element.elements[rule ? "severity" : "rule"].focus({ preventScroll: true });
  }

  #value(key) {
    return this.element.elements[key].value.trim();
  }

  #isChanged(key) {
    return this.#value(key) !== String(this.#initial[key] ?? "");
  }

  // Return whether saving changes the rule that was opened. Otherwise it adds another rule.
  #isSameRule() {
    return this.#isEditing && !IDENTITY.some((key) => this.#isChanged(key));
  }

  #labelSubmitButton() {
    const isCopy = this.#isEditing && !this.#isSameRule();
    setText(this.submit, isCopy ? "Save as new rule" : "Save rule");
  }

  // Return the request's body. An edit leaves out unchanged fields, because setting a field can
  // have an effect of its own: `away` with a severity also covers machines exempt from `down`.
  #body() {
    const isSameRule = this.#isSameRule();
    const body = this.#within && !isSameRule ? { within: `${this.#within}s` } : {};
    for (const key of new FormData(this.element).keys()) {
      const value = this.#value(key);
      if (IDENTITY.includes(key)) {
        if (value) body[key] = value;
      } else if (this.#isChanged(key) || (value && !isSameRule)) {
        body[key] = value || null; // null resets the field
      }
    }
    return body;
  }
}
