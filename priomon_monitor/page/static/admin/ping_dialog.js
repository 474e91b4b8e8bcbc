// The dialog that shows how to make a job ping its new heartbeat.

import { Button } from "../components/button.js";
import { closeDialog, Dialog } from "../components/dialog.js";
import { Command, pingCommand, WHOLE_JOB } from "../components/text.js";
import { agentUrl } from "../lib/api.js";
import { html } from "../lib/preact.js";

/**
 * The properties are the response of POST /v1/heartbeats.
 * @param {{ heartbeat: Json, fallbacks: string[] }} props
 */
export function PingDialog({
  heartbeat: { name, cron, ping_url: ownUrl, ping_path: path },
  fallbacks,
}) {
  const url = ownUrl ?? agentUrl(path.slice(1));
  const command = pingCommand([url, ...fallbacks.slice(0, 1).map((agent) => agent + path)]);
  const line = cron ? `${cron} ${command.replaceAll("%", "\\%")}` : command; // cron reads % as a line break
  return html`
    <${Dialog} title="Let ${name} report its runs">
      <p>The job requests this URL after each run, with its exit code at the end. Keep it secret.</p>
      <${Command} text=${url} />
      <p>${cron ? "Put this line in its crontab" : "Start it like this"}, with your own <code>COMMAND</code>:</p>
      <${Command} text=${line} />
      <p class="note">
        To report durations too, start the job with <code>/PATH/TO/priomon heartbeat run URL -- ${WHOLE_JOB}</code>.
        Cron needs the full path, which <code>command -v priomon</code> prints.
      </p>
      <div class="actions"><${Button} kind="primary" onClick=${closeDialog}>Done<//></div>
    <//>`;
}
