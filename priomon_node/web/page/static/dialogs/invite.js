// The dialog that creates an invitation for a new machine.

import { Button } from "../components/button.js";
import { Dialog } from "../components/dialog.js";
import { Command, ErrorLine, ReadOnlyAlternative } from "../components/text.js";
import { send } from "../lib/api.js";
import { useIsAdmin } from "../lib/cluster.js";
import { html, useState } from "../lib/preact.js";

const INVITATION = { seconds: 3600, uses: 1 };

export function InviteDialog() {
  const isAdmin = useIsAdmin();
  const [{ result, error }, setOutcome] = useState(
    /** @type {import("../lib/api.js").Outcome} */ ({}),
  );
  const invite = async () => setOutcome(await send("v1/invitations", INVITATION));
  const controls = html`
    ${result && html`<${Command} text=${result.invitation.line} />`}
    ${result && html`<p class="note">It works once, within an hour. Keep it secret until then.</p>`}
    <${ErrorLine} error=${error} />
    <div class="actions">
      <${Button} kind="primary" onClick=${invite}>${result ? "Create another" : "Create invitation"}<//>
    </div>`;
  return html`
    <${Dialog} title="Add a machine">
      <p>Install PrioMon on the new machine, and run an invitation there. The machine appears on this page within seconds.</p>
      ${isAdmin ? controls : html`<${ReadOnlyAlternative} command="priomon invite" />`}
    <//>`;
}
