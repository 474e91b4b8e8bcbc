// Requests that change something, and the controls that go with them.

import { at } from "./agent.js";
import { make, say } from "./elements.js";

// Quote a word for a shell.
export const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

export const button = (textContent, onclick) => make("button", { type: "button", textContent, onclick });

// Return the agent's JSON response to a GET, or null if the request fails.
export async function get(path) {
  const response = await fetch(at(path)).catch(() => null);
  return response?.ok ? response.json().catch(() => null) : null;
}

// Send a change. Returns { result } on success and { error } otherwise.
export async function send(path, body, method = "POST") {
  const headers = { "content-type": "application/json" };
  const response = await fetch(at(path), { method, headers, body: JSON.stringify(body) }).catch(() => null);
  if (!response) return { error: "That did not work: the agent does not respond" };
  const result = await response.json().catch(() => ({})); // a proxy may respond with HTML
  if (response.ok) return { result };
  return { error: `That did not work: ${result.error ?? `HTTP ${response.status}`}` };
}

// Send a change. Returns the error message, or "" on success.
export const order = async (path, body, method) => (await send(path, body, method)).error ?? "";

// Return a command and a button that copies it.
export function command(text) {
  const code = make("code", { textContent: text });
  const copy = button("Copy", () => {
    getSelection().selectAllChildren(code);
    document.execCommand("copy"); // navigator.clipboard needs TLS or localhost
    say(copy, "Copied");
  });
  return [code, copy];
}

// Return a link to the login form that comes back to the current view.
export function loginLink() {
  const link = make("a", { textContent: "Log in as admin", href: at("login") });
  link.onclick = () => (link.hash = location.hash);
  return link;
}

// Return what a reader sees instead of a form: a login link and the equivalent command.
export const forReaders = (text) => [make("span", {}, loginLink(), ", or run this on any machine:"), ...command(text)];
