// Inviting a machine, and the footer's link for logging in or out.

import { at } from "./agent.js";
import { make, say } from "./elements.js";
import { button, command, forReaders, get, loginLink, send } from "./orders.js";

const INVITATION = { seconds: 3600, uses: 1 };

export async function setUpAdmin(invitePlace, sessionPlace) {
  const isAdmin = (await get("v1/silences"))?.may_change;
  const actions = make("p", { role: "group", ariaLabel: "Invitation" });
  const errorPlace = make("p", { role: "alert" });
  invitePlace.append(make("summary", { textContent: "Add a machine" }), actions, errorPlace);
  if (!isAdmin) {
    actions.append(...forReaders("priomon invite"));
    sessionPlace.append(loginLink());
    return;
  }
  const invite = async () => {
    const { result, error } = await send("v1/invitations", INVITATION);
    say(errorPlace, error ?? "");
    if (error) return;
    const help = "Install PrioMon on the new machine and run this there within an hour. It works once; keep it secret until then.";
    actions.replaceChildren(make("span", { textContent: help }), ...command(result.invitation.line), button("Create another", invite));
  };
  actions.append(button("Create invitation", invite));
  const logOut = make("button", { name: "logout", value: "1", textContent: "Log out" });
  sessionPlace.append(make("form", { method: "post", action: at("login") }, "Logged in as admin. ", logOut));
}
