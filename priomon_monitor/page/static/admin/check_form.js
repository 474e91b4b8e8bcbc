// The dialog that adds or edits a shared check.

import { closeDialog, showDialog } from "../components/dialog.js";
import { Field } from "../components/field.js";
import { shellQuote } from "../components/text.js";
import { pathSegment, send } from "../lib/api.js";
import { storeCheck, useIsAdmin } from "../lib/cluster.js";
import { html, useLayoutEffect, useRef, useState } from "../lib/preact.js";
import { checkHash, navigate } from "../lib/router.js";
import { useApi } from "../lib/use_api.js";
import {
  DependsField,
  Folded,
  FormDialog,
  PendingDialog,
  SuggestingField,
  useNames,
} from "./form.js";
import { useForm } from "./use_form.js";

/** @typedef {import("./use_form.js").Form} Form */

const TEXT_KEYS = [
  "name",
  "target",
  "every",
  "timeout",
  "slow",
  "contains",
  "probes",
  "group",
  "public",
];
const LIST_KEYS = ["status", "nodes", "depends"]; // typed with commas between their items
const LINES_KEYS = ["headers", "expect"]; // typed with one item on each line
const SWITCH_KEYS = ["follow_redirects", "verify_tls"]; // on by default
/** The keys that only some kinds of target accept. */
const KEYS_BY_KIND = {
  http: ["status", "contains", "expect", "headers", ...SWITCH_KEYS],
  dns: ["contains"],
  tls: ["verify_tls"],
};

/** @param {Json} definition */
function toValues(definition) {
  const headers = Object.entries(definition.headers ?? {}).map((pair) => pair.join(": "));
  const fields = /** @type {Json} */ ({ ...definition, headers });
  return Object.fromEntries([
    ...TEXT_KEYS.map((key) => [key, String(fields[key] ?? "")]),
    ...LIST_KEYS.map((key) => [key, fields[key]?.join(", ") ?? ""]),
    ...LINES_KEYS.map((key) => [key, fields[key]?.join("\n") ?? ""]),
    ...SWITCH_KEYS.map((key) => [key, fields[key] ?? true]),
  ]);
}

/**
 * Return the fields of a definition. Null stands for the default.
 * @param {Form} form
 */
function toFields(form) {
  return Object.fromEntries([
    ...[...TEXT_KEYS, ...LIST_KEYS].map((key) => [key, form.text(key)]),
    ...LINES_KEYS.map((key) => [key, form.text(key)?.split(/\s*\n\s*/) ?? null]),
    ...SWITCH_KEYS.map((key) => [key, form.values[key] ? null : false]),
  ]);
}

/**
 * Guess which special keys a target accepts. This decides only which empty controls are shown.
 * @param {string} target
 */
function keysFor(target) {
  if (/^dns:/i.test(target)) return KEYS_BY_KIND.dns;
  if (/^tls:/i.test(target)) return KEYS_BY_KIND.tls;
  return /^(ping|tcp):|^[^/]*:\d+$|^[\d.]+$/i.test(target) ? [] : KEYS_BY_KIND.http;
}

/** @param {{ form: Form }} props */
function RequestFields({ form }) {
  const fields = toFields(form);
  const accepted = keysFor(fields.target ?? "");
  /**
   * @param {string} key
   * @param {Json} props
   */
  const field = (key, props) =>
    (accepted.includes(key) || fields[key] !== null) &&
    html`<${Field} ...${props} ...${form.field(key)} />`;
  const controls = [
    field("status", {
      label: "Accepted status codes",
      placeholder: "200-299",
      help: "Such as `401` or `200-299, 302`.",
    }),
    field("contains", { label: "Response must contain" }),
    field("expect", {
      label: "Conditions on JSON fields",
      rows: 2,
      help: "One on each line, such as `status == ok` or `queue.length < 100`.",
    }),
    field("headers", {
      label: "Request headers",
      rows: 2,
      help: "One on each line, such as `Authorization: Bearer TOKEN`. Saved values are shown as `***`.",
    }),
    field("follow_redirects", { label: "Follow redirects" }),
    field("verify_tls", {
      label: "Verify the certificate",
      help: "Turn this off for a self-signed one.",
    }),
  ];
  const names = KEYS_BY_KIND.http.filter((key) => !SWITCH_KEYS.includes(key));
  return (
    controls.some(Boolean) &&
    html`<${Folded} title="Request and response" form=${form} names=${names}>${controls}<//>`
  );
}

/** @param {{ form: Form }} props */
function ProbingFields({ form }) {
  const { machines, tags } = useNames();
  return html`
    <${Folded} title="Probing" form=${form} names=${["timeout", "slow", "nodes", "probes", "depends"]}>
      <div class="pair">
        <${Field} label="Timeout" placeholder="10s" ...${form.field("timeout")} />
        <${Field} label="Slow above" placeholder="never" ...${form.field("slow")} />
      </div>
      <${SuggestingField}
        label="Probe from"
        placeholder="any machine"
        help="Names, patterns such as \`web-*\` or tags, separated by commas."
        suggestions=${[...machines, ...tags]}
        ...${form.field("nodes")}
      />
      <${Field} label="Number of machines that probe" placeholder="3" inputmode="numeric" ...${form.field("probes")} />
      <${DependsField} form=${form} />
    <//>`;
}

/** @param {{ form: Form }} props */
function DisplayFields({ form }) {
  return html`
    <${Folded} title="Group and status page" form=${form} names=${["group", "public"]}>
      <${SuggestingField} label="Group" suggestions=${useNames().groups} ...${form.field("group")} />
      <${Field}
        label="Public name"
        placeholder="not public"
        help="Shows this name, the group and the uptime on the status page, without a password."
        ...${form.field("public")}
      />
    <//>`;
}

/** @param {{ results: CheckResult[] }} props */
function FailedResults({ results }) {
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => element.current?.scrollIntoView({ block: "center" }), []);
  return html`
    <div class="callout" data-tone="warn" role="alert" ref=${element}>
      <b>Not saved: this check passes on no machine.</b>
      <ul>${results.map(({ node, reason }) => html`<li>${node}: ${reason || "no result"}</li>`)}</ul>
      Correct it, or save it anyway and get an alert.
    </div>`;
}

/** @param {{ title: string, definition: Json }} props */
function CheckForm({ title, definition }) {
  const isNew = definition.name === undefined;
  const { name } = definition;
  const read = (/** @type {Json} */ { checks }) =>
    Object.hasOwn(checks, name) ? toValues({ ...checks[name], name }) : undefined;
  const source = isNew ? undefined : { path: "v1/check-definitions", read };
  const form = useForm(toValues(definition), { source });
  const [rejection, setRejection] = useState(/** @type {Json} */ ({}));
  const fields = Object.entries(toFields(form));
  const body = Object.fromEntries(fields.filter(([key]) => form.isChanged(key)));
  const isRejected = rejection.body === JSON.stringify(body);

  function save() {
    const query = isRejected ? "" : "?unless_failing=1";
    if (isNew) return send(`v1/checks${query}`, body);
    return send(`v1/checks/${pathSegment(name)}${query}`, body, "PATCH");
  }

  function onSaved(/** @type {Json} */ { check, saved }) {
    if (!saved) return setRejection({ body: JSON.stringify(body), results: check.results });
    storeCheck(check);
    closeDialog();
    navigate(checkHash(check));
  }

  let action = isNew ? "Add check" : "Save";
  if (isRejected) action = "Save anyway";
  if (form.isBusy) action = "Checking…"; // the agent responds once the first results are in
  return html`
    <${FormDialog}
      title=${title}
      action=${action}
      command=${isNew ? "priomon check add https://example.com" : `priomon check set ${shellQuote(definition.name)} --every 5m`}
      form=${form}
      save=${save}
      onEdit=${(/** @type {string} */ name) => showDialog(CheckDialog, { check: { name } })}
      onSaved=${onSaved}
    >
      <${Field}
        label="Address"
        placeholder="https://example.com"
        help="A URL, \`HOST:PORT\`, \`ping:HOST\`, \`dns:NAME\` or \`tls:HOST\`."
        inputmode="url"
        required
        ...${form.field("target")}
      />
      <div class="pair">
        ${isNew && html`<${Field} label="Name" placeholder="the host" ...${form.field("name")} />`}
        <${Field} label="Check every" placeholder="60s" ...${form.field("every")} />
      </div>
      <${RequestFields} form=${form} />
      <${ProbingFields} form=${form} />
      <${DisplayFields} form=${form} />
      ${isRejected && html`<${FailedResults} results=${rejection.results} />`}
    <//>`;
}

/**
 * Without `check`, the dialog adds one.
 * @param {{ check?: { name: string } }} props
 */
export function CheckDialog({ check }) {
  const needsDefinition = useIsAdmin() && check !== undefined;
  const { data, error } = useApi(needsDefinition ? "v1/check-definitions" : null, Infinity);
  const title = check ? `Edit ${check.name}` : "Add a check";
  // The form stays open if the check is removed meanwhile, and says so when it is saved.
  const first = useRef(/** @type {Json | undefined} */ (undefined));
  first.current ??= check && data?.checks[check.name];
  const stored = first.current;
  if (needsDefinition && !stored) {
    return html`<${PendingDialog} title=${title} error=${data ? "this check has been removed" : error} />`;
  }
  return html`<${CheckForm} title=${title} definition=${{ ...stored, name: check?.name }} />`;
}
