// The "Add a machine" section, and the footer's link for logging in or out.

import { agentUrl, isAdmin, send } from "./api.js";
import { button, copyableCommand, loginLink, readOnlyAlternative } from "./controls.js";
import { make, setText } from "./elements.js";

const INVITATION = { seconds: 3600, uses: 1 };
const INVITATION_HELP =
  "Install PrioMon on the new machine and run this there within an hour. " +
  "It works once; keep it secret until then.";

export async function setUpAdmin(inviteSection, sessionSection) {
  const actions = make("p", { role: "group", ariaLabel: "Invitation" });
  const errorLine = make("p", { role: "alert" });
  inviteSection.append(make("summary", { textContent: "Add a machine" }), actions, errorLine);
  if (!(await isAdmin())) {
    actions.append(...readOnlyAlternative("priomon invite"));
    sessionSection.append(loginLink());
    return;
  }

  async function invite() {
    const { result, error } = await send("v1/invitations", INVITATION);
    setText(errorLine, error ?? "");
    if (error) return;
    const [command, copyButton] = copyableCommand(result.invitation.line);
    const help = make("span", { textContent: INVITATION_HELP });
    actions.replaceChildren(help, command, copyButton, button("Create another", invite));
    copyButton.focus(); // the button that had the focus is gone
  }
  actions.append(button("Create invitation", invite));

  const logOut = make("button", { name: "logout", value: "1", textContent: "Log out" });
  const form = make("form", { method: "post", action: agentUrl("login") });
  form.append("Logged in as admin. ", logOut);
  sessionSection.append(form);
}
