// The field that adds a check. Read-only users get the equivalent command.

import { isAdmin, send } from "./api.js";
import { readOnlyAlternative } from "./controls.js";
import { make, setText } from "./elements.js";

const HELP = "Enter a URL, HOST:PORT, ping:HOST, dns:NAME or tls:HOST:PORT.";
const COMMAND = "priomon check add https://example.com";

export class AddCheckSection {
  #isBusy = false;

  // `onAdded` gets the new check, with its first results.
  constructor(element, onAdded) {
    this.element = element;
    this.onAdded = onAdded;
    this.target = make("input", {
      name: "target",
      placeholder: "https://example.com",
      ariaLabel: "Address to check",
      inputMode: "url",
      required: true,
      autocomplete: "off",
      autocapitalize: "off",
      spellcheck: false,
    });
    this.target.setAttribute("aria-describedby", "add-check-help");
    this.help = make("small", { id: "add-check-help", role: "status", textContent: HELP });
    this.form = make("form", { onsubmit: (event) => this.#submit(event) });
    this.error = make("p", { role: "alert" });
    element.append(make("summary", { textContent: "Add a check" }), this.form, this.error);
    element.addEventListener("toggle", () => {
      if (element.open) this.#drawForm();
    });
  }

  async #drawForm() {
    if (!(await isAdmin())) {
      this.form.replaceChildren(...readOnlyAlternative(COMMAND));
      return;
    }
    this.form.replaceChildren(this.target, make("button", { textContent: "Add check" }), this.help);
    this.target.focus();
  }

  async #submit(event) {
    event.preventDefault();
    if (this.#isBusy) return;
    this.#isBusy = true;
    setText(this.error, "");
    setText(this.help, "Checking…"); // the agent responds once the first results are in
    const { result, error } = await send("v1/checks", { target: this.target.value.trim() });
    this.#isBusy = false;
    setText(this.help, HELP);
    setText(this.error, error ?? "");
    if (error) return;
    this.form.reset();
    this.element.open = false;
    this.onAdded(result.check);
  }
}
