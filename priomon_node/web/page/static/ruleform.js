// The form that adds or edits an alert rule.

import { button } from "./controls.js";
import { make } from "./elements.js";

// The key in the API, the label and the placeholder of each field.
const FIELDS = [
  ["rule", "Name", "high_cpu"],
  ["metric", "Metric", "cpu"],
  ["above", "Alert above", ""],
  ["below", "Alert below", ""],
  ["for", "For at least", "10m"],
  ["nodes", "Machines", "all, or db-*"],
  ["subjects", "File systems", "all, or /boot"],
  ["advice", "Advice in the message", ""],
];
const SEVERITIES = ["warning", "critical", "off"];
const SCOPE = ["nodes", "subjects"]; // with the name, these identify a rule

// Return the form's values for a rule as the API lists it.
function valuesOf(rule) {
  const seconds = rule.for_seconds;
  const delay = seconds && seconds % 60 === 0 ? `${seconds / 60}m` : `${seconds}s`;
  const nodes = rule.nodes.join(", ");
  return { ...rule, for: delay, nodes, subjects: rule.subjects?.join(", ") };
}

export class RuleForm {
  #initial = {};
  #within = null; // the forecast horizon in seconds, which the form keeps without showing it

  // `save` gets the request's body and returns whether the agent accepted it.
  constructor(save) {
    const [name, ...others] = FIELDS.map(([key, label, placeholder]) => {
      const input = make("input", { name: key, placeholder, required: key === "rule" });
      Object.assign(input, { autocomplete: "off", autocapitalize: "off", spellcheck: false });
      return make("label", {}, label, input);
    });
    const options = SEVERITIES.map((severity) => new Option(severity));
    const severity = make("label", {}, "Severity", make("select", { name: "severity" }, ...options));
    const submit = make("button", { textContent: "Save rule" });
    const cancel = button("Cancel", () => (this.element.hidden = true));
    this.element = make("form", { hidden: true }, name, severity, ...others, submit, cancel);
    this.element.onsubmit = async (event) => {
      event.preventDefault();
      if (await save(this.#body())) this.element.hidden = true;
    };
  }

  // Show the form, filled in from `rule` or empty.
  open(rule) {
    this.#initial = rule ? valuesOf(rule) : { severity: SEVERITIES[0] };
    this.#within = rule?.within_seconds;
    for (const field of this.element.elements) {
      if (field.name) field.value = this.#initial[field.name] ?? "";
    }
    this.element.hidden = false;
    this.element.scrollIntoView({ block: "center" });
    this.element.elements[rule ? "severity" : "rule"].focus({ preventScroll: true });
  }

  #body() {
    const body = this.#within ? { within: `${this.#within}s` } : {};
    for (const [key, value] of new FormData(this.element)) {
      const wasSet = (this.#initial[key] ?? "") !== "";
      if (value.trim()) body[key] = value.trim();
      else if (wasSet && !SCOPE.includes(key)) body[key] = null; // resets the field
    }
    return body;
  }
}
