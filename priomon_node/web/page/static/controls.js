// Buttons, links and copyable commands that several parts of the page use.

import { agentUrl } from "./api.js";
import { make, setText } from "./elements.js";

export function shellQuote(word) {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  return `'${word.replaceAll("'", "'\\''")}'`;
}

export function button(textContent, onclick) {
  return make("button", { type: "button", textContent, onclick });
}

// Return the URL fragment that opens a machine.
export const machineHash = (name) => `#${new URLSearchParams({ machine: name })}`;

export const machineLink = (name) => make("a", { textContent: name, href: machineHash(name) });

// Return the URL fragment that opens a check or heartbeat. Only local checks have a `node`.
export function checkHash({ name, node }) {
  return `#${new URLSearchParams(node ? { check: name, node } : { check: name })}`;
}

// Return a command and a button that copies it.
export function copyableCommand(text) {
  const code = make("code", { textContent: text });
  const copy = button("Copy", () => {
    getSelection().selectAllChildren(code);
    const isCopied = document.execCommand("copy"); // navigator.clipboard needs TLS or localhost
    setText(copy, isCopied ? "Copied" : "Could not copy");
  });
  return [code, copy];
}

// Return a link to the login form that comes back to the current view.
export function loginLink() {
  const link = make("a", { textContent: "Log in as admin", href: agentUrl("login") });
  link.onclick = () => (link.hash = location.hash);
  return link;
}

// Return what a read-only user sees instead of a form: a login link and the equivalent command.
export function readOnlyAlternative(command) {
  const hint = make("span", {}, loginLink(), ", or run this on any machine:");
  return [hint, ...copyableCommand(command)];
}
