// The cluster's notification channels and alert rules. Admins get forms, and readers get the equivalent commands.

import { make, say } from "./elements.js";
import { button, forReaders, get, order } from "./orders.js";
import { RuleForm } from "./ruleform.js";
import { duration } from "./words.js";

const REFRESH_MS = 5000; // while the section is open
const CHANNEL_HELP = "Paste a webhook URL of Slack, Discord, Teams, Google Chat, Gotify or Mattermost, or enter ntfy:TOPIC or "
  + "smtps://USER:PASSWORD@SERVER/?to=ADDRESS.";

function describeRule({ severity, condition, for_seconds: wait, nodes, subjects = [] }) {
  const scope = [...nodes, ...subjects].join(", ");
  return `${severity}: ${condition}${wait ? `, for ${duration(wait)}` : ""}${scope ? ` (${scope})` : ""}`;
}

// `arrived` is null if this machine has not used the channel, which says nothing about other machines.
function describeChannel({ id, arrived, answer, seconds }) {
  const result = arrived === null ? "" : `${arrived ? "worked" : "failed"} ${duration(seconds)} ago: ${answer}`;
  return id ? result : `${result} (from this machine's settings)`;
}

const item = (name, text, buttons) => make("li", {}, make("b", { textContent: name }), make("span", { textContent: text }), ...buttons);

export class Alerting {
  #due = 0;
  #isAdmin = null;

  constructor(place) {
    this.place = place;
    [this.channels, this.rules] = [make("ul"), make("ul")];
    [this.channelError, this.ruleError] = [make("p", { role: "alert" }), make("p", { role: "alert" })];
    [this.channelForm, this.ruleActions] = [make("form"), make("form")];
    this.ruleForm = new RuleForm((rule) => this.#change("v1/alerts/rules", rule, this.ruleError));
    place.append(
      make("summary", { textContent: "Notifications and alert rules" }),
      make("h2", { textContent: "Notifications" }), this.channels, this.channelForm, this.channelError,
      make("h2", { textContent: "Alert rules" }), this.rules, this.ruleActions, this.ruleForm.element, this.ruleError,
    );
    place.addEventListener("toggle", () => this.show());
  }

  // Refresh the lists if the section is open.
  async show() {
    if (!this.place.open || performance.now() < this.#due) return;
    this.#due = performance.now() + REFRESH_MS;
    const response = await get("v1/alerts");
    if (!response) return;
    if (response.may_change !== this.#isAdmin) this.#drawForms(response.may_change);
    this.channels.replaceChildren(...response.channels.map((channel) => this.#channelItem(channel)));
    if (!response.channels.length) this.channels.append(make("li", { textContent: "No channels yet, so alerts are not sent anywhere." }));
    this.rules.replaceChildren(...response.rules.map((rule) => this.#ruleItem(rule)));
  }

  #channelItem(channel) {
    const label = channel.label ?? channel.channel;
    const buttons = [];
    if (this.#isAdmin) {
      buttons.push(button("Test", () => this.#change("v1/alerts/test", { channel: label }, this.channelError)));
      if (channel.id) buttons.push(button("Remove", () => this.#change("v1/alerts/channels", { remove: channel.id }, this.channelError)));
    }
    return item(label, describeChannel(channel), buttons);
  }

  #ruleItem(rule) {
    const removal = { remove: rule.rule, nodes: rule.nodes, subjects: rule.subjects };
    const buttons = [];
    if (this.#isAdmin) {
      buttons.push(button("Edit", () => this.ruleForm.open(rule)));
      if (rule.shared) buttons.push(button("Remove", () => this.#change("v1/alerts/rules", removal, this.ruleError)));
    }
    return item(rule.rule, describeRule(rule), buttons);
  }

  #drawForms(isAdmin) {
    this.#isAdmin = isAdmin;
    if (!isAdmin) {
      this.channelForm.replaceChildren(...forReaders("priomon alerts notify ntfy:my-secret-topic"));
      this.ruleActions.replaceChildren(...forReaders("priomon alerts rule memory_full --above 90 --for 10m"));
      return;
    }
    const address = make("input", { name: "add", placeholder: "ntfy:my-secret-topic", ariaLabel: "Channel", required: true });
    Object.assign(address, { autocomplete: "off", autocapitalize: "off", spellcheck: false });
    this.channelForm.replaceChildren(address, make("button", { textContent: "Add channel" }), make("small", { textContent: CHANNEL_HELP }));
    this.channelForm.onsubmit = async (event) => {
      event.preventDefault();
      if (await this.#change("v1/alerts/channels", { add: address.value.trim() }, this.channelError)) this.channelForm.reset();
    };
    this.ruleActions.replaceChildren(button("Add rule", () => this.ruleForm.open()));
  }

  // Send a change, show any error in `errorPlace`, and return whether it succeeded.
  async #change(path, body, errorPlace) {
    const error = await order(path, body);
    say(errorPlace, error);
    this.#due = 0;
    await this.show();
    return !error;
  }
}
