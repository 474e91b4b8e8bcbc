// The dialog that creates an invitation for a new machine.

import { Button } from "../components/button.js";
import { Dialog } from "../components/dialog.js";
import { Field } from "../components/field.js";
import { Command, ErrorLine, ReadOnlyAlternative } from "../components/text.js";
import { send } from "../lib/api.js";
import { useIsAdmin } from "../lib/cluster.js";
import { html, useState } from "../lib/preact.js";

const INVITATION = { seconds: 3600, uses: 1 };
const OPTIONS_NOTE =
  "--service starts the agent at every boot. --inspect adds a root service that checks containers and disks; leave it out on macOS and Windows.";

export function InviteDialog() {
  const isAdmin = useIsAdmin();
  const [{ result, error }, setOutcome] = useState(
    /** @type {import("../lib/api.js").Outcome} */ ({}),
  );

  async function invite(/** @type {SubmitEvent & { target: HTMLFormElement }} */ event) {
    event.preventDefault();
    const password = new FormData(event.target).get("password");
    setOutcome(await send("v1/invitations", { ...INVITATION, password }));
  }
  const controls = html`
    <form class="admin-form" onSubmit=${invite}>
      <input name="username" value="priomon" autocomplete="username" hidden />
      <${Field}
        label="Admin password"
        help="An invitation gives access to all of the cluster's secrets, so enter the password again."
        name="password"
        type="password"
        autocomplete="current-password"
      />
      ${result && html`<${Command} text="${result.invitation.line} --service --inspect" />`}
      ${result && html`<p class="note">It works once, within an hour. Keep it secret until then.</p>`}
      ${result && html`<p class="note">${OPTIONS_NOTE}</p>`}
      <${ErrorLine} error=${error} />
      <div class="actions">
        <${Button} kind="primary" type="submit">${result ? "Create another" : "Create invitation"}<//>
      </div>
    </form>`;
  return html`
    <${Dialog} title="Add a machine">
      <p>Install PrioMon on the new machine, and run an invitation there. The machine appears on this page within seconds.</p>
      <p class="note">In a terminal, priomon invite prints a line that also installs PrioMon.</p>
      ${isAdmin ? controls : html`<${ReadOnlyAlternative} command="priomon invite" />`}
    <//>`;
}
