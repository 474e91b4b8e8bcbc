// The card with the cluster-wide settings.

import { Button } from "../components/button.js";
import { Field } from "../components/field.js";
import { Card } from "../components/layout.js";
import { ErrorLine, ReadOnlyAlternative } from "../components/text.js";
import { agentUrl, send } from "../lib/api.js";
import { useCluster, useIsAdmin } from "../lib/cluster.js";
import { formatCount } from "../lib/format.js";
import { html, useLayoutEffect, useState } from "../lib/preact.js";
import { useApi } from "../lib/use_api.js";
import { useForm } from "./use_form.js";

const FIELDS = {
  status_title: { label: "Title of the status page", placeholder: "Service status" },
  status_notice: { label: "Notice on the status page", rows: 2 },
  public_url: {
    label: "Address in notifications",
    placeholder: "the sender's address",
    inputmode: "url",
    help: "Set this if you reach this page through a proxy, such as `https://monitor.example.org`.",
  },
  watchdog: {
    label: "Watchdog URL",
    placeholder: "https://hc-ping.com/UUID",
    inputmode: "url",
    help: "The cluster pings it every 2 min, so an outside service can tell you when all machines are down.",
  },
};

/** @param {{ settings: Json }} props */
function SettingsForm({ settings }) {
  const isAdmin = useIsAdmin();
  const source = { path: "v1/settings", read: (/** @type {Json} */ response) => response.settings };
  const form = useForm(settings, { source });
  useLayoutEffect(() => form.follow(settings), [JSON.stringify(settings)]);
  const [isSaved, setSaved] = useState(false);
  const changed = Object.keys(FIELDS).filter(form.isChanged);

  async function onSubmit(/** @type {SubmitEvent} */ event) {
    event.preventDefault();
    const body = Object.fromEntries(changed.map((name) => [name, form.text(name)]));
    const result = await form.submit(() => send("v1/settings", body));
    setSaved(result !== undefined);
    if (result) form.reset(result.settings);
  }

  const actions = html`
    <div class="actions">
      <${Button} kind="primary" type="submit" aria-disabled=${form.isBusy}>Save settings<//>
      <span class="note" role="status">${isSaved && !changed.length && "Saved"}</span>
    </div>`;
  return html`
    <form class="admin-form" ref=${form.element} onSubmit=${onSubmit}>
      ${Object.entries(FIELDS).map(
        ([name, props]) =>
          html`<${Field} ...${props} ...${form.field(name)} readonly=${!isAdmin} />`,
      )}
      <${ErrorLine} error=${form.error} />
      ${isAdmin ? actions : html`<${ReadOnlyAlternative} command="priomon settings status_title 'Example status'" />`}
    </form>`;
}

export function ClusterSettingsCard() {
  const { data, error } = useApi("v1/settings");
  const count = [...useCluster().checks.values()].filter((check) => check.public).length;
  const summary = count
    ? html`The <a href=${agentUrl("status")}>status page</a> shows ${formatCount(count, "check")} to anybody who can reach it.`
    : "The status page is off. To turn it on, edit a check and give it a public name.";
  return html`
    <${Card} id="cluster-settings" title="Status page and links">
      <p class="note">${summary}</p>
      <${ErrorLine} prefix="The settings cannot be loaded" error=${error} />
      ${data && html`<${SettingsForm} settings=${data.settings} />`}
    <//>`;
}
