// Messages from the agent, errors, and commands to copy.

import { agentUrl, LOGIN_ENDED } from "../lib/api.js";
import { html, useRef, useState } from "../lib/preact.js";
import { useRoute } from "../lib/router.js";
import { Button } from "./button.js";

/**
 * A message from the agent. The commands between its backticks are shown as code.
 * @param {{ text: string }} props
 */
export function Message({ text }) {
  return text
    .split(/`([^`]+)`/)
    .map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));
}

/**
 * The error of a request, or nothing.
 * @param {{ error?: string, prefix?: string }} props
 */
export function ErrorLine({ error, prefix = "That did not work" }) {
  const login = error === LOGIN_ENDED && html`. <${LoginLink} />`;
  return (
    error && html`<p class="error" role="alert">${prefix}: <${Message} text=${error} />${login}</p>`
  );
}

/** @param {string} word */
export function shellQuote(word) {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  return `'${word.replaceAll("'", "'\\''")}'`;
}

const CURL = "curl -fsS -m 10 --retry 5 -o /dev/null";

/** Stands for a job. The shell covers all of it, and fails if any part of a pipe does. */
export const WHOLE_JOB = "bash -o pipefail -c 'COMMAND'";

/**
 * Return a command that sends a job's exit code to the first of these URLs that works.
 * @param {string[]} urls
 */
export function pingCommand(urls) {
  const requests = urls.map((url) => `${CURL} ${shellQuote(url)}/$code`).join(" || ");
  return `${WHOLE_JOB}; code=$?; ${requests}`;
}

/**
 * A command, and a button that copies it.
 * @param {{ text: string }} props
 */
export function Command({ text }) {
  const code = useRef(/** @type {HTMLElement | null} */ (null));
  const [outcome, setOutcome] = useState({ text: "", label: "" });
  function copy() {
    if (code.current) getSelection()?.selectAllChildren(code.current);
    const isCopied = document.execCommand("copy"); // navigator.clipboard needs TLS or localhost
    setOutcome({ text, label: isCopied ? "Copied" : "Could not copy" });
  }
  return html`
    <div class="command">
      <code ref=${code}>${text}</code>
      <${Button} onClick=${copy}>${outcome.text === text ? outcome.label : "Copy"}<//>
    </div>`;
}

/** A link to the login form that comes back to the current view. */
export function LoginLink() {
  useRoute();
  return html`<a href=${agentUrl("login") + location.hash}>Log in as admin</a>`;
}

/**
 * The replacement of a form for read-only users: a login link and the equivalent command.
 * @param {{ command: string }} props
 */
export function ReadOnlyAlternative({ command }) {
  return html`
    <p><${LoginLink} />, or run this on any machine:</p>
    <${Command} text=${command} />`;
}
