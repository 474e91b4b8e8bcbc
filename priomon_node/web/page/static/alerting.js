// The cluster's notification channels and alert rules. Admins get forms, and read-only users get
// the equivalent commands.

import { get, send } from "./api.js";
import { button, readOnlyAlternative } from "./controls.js";
import { make, setText, withCodeSpans } from "./elements.js";
import { formatDuration, formatExactDuration } from "./format.js";
import { RuleForm } from "./ruleform.js";

const REFRESH_MS = 5000; // while the section is open
const CHANNEL_HELP =
  "Paste a webhook URL from Slack, Discord, Teams, Google Chat, Gotify or Mattermost, " +
  "or enter ntfy:TOPIC or smtps://USER:PASSWORD@SERVER/?to=ADDRESS.";
const NO_CHANNELS = "No channels yet, so alerts are not sent anywhere.";
const ADD_CHANNEL_COMMAND = "priomon alerts notify ntfy:my-secret-topic";
const EDIT_RULE_COMMAND = "priomon alerts rule memory_full --above 90 --for 10m";

function describeRule({ severity, condition, for_seconds: delay, nodes, subjects, unmatched }) {
  const scope = [...nodes, ...subjects].join(", ");
  let text = `${severity}: ${condition}`;
  if (delay) text += `, for ${formatExactDuration(delay)}`;
  if (scope) text += ` (${scope})`;
  if (unmatched.length) text += `. No machine matches "${unmatched.join(", ")}".`;
  return text;
}

// `arrived` is null if this machine has not used the channel, although other machines may have.
function describeChannel({ id, arrived, answer, warning, seconds }) {
  let text = "";
  if (arrived !== null) {
    const success = warning ? "worked in part" : "worked";
    text = `${arrived ? success : "failed"} ${formatDuration(seconds)} ago: ${answer}`;
  }
  return id ? text : `${text} (from this machine's settings)`;
}

// Return the rules that are in effect. Of several with the same name and scope, the first applies.
function effectiveRules(rules) {
  const identities = rules.map(({ rule, nodes, subjects }) =>
    JSON.stringify([rule, [...nodes].sort(), [...subjects].sort()]),
  );
  return rules.filter((_, index) => identities.indexOf(identities[index]) === index);
}

// Return an item of a list. Screen readers get `fullName` with each button, to tell them apart.
function listItem(name, description, buttons, fullName = name) {
  for (const each of buttons) each.ariaLabel = `${each.textContent} ${fullName}`;
  const label = make("b", { textContent: name });
  return make("li", {}, label, make("span", {}, ...description), ...buttons);
}

export class AlertingSection {
  #nextRefresh = 0;
  #isAdmin = null;
  // The lists are redrawn only when these change, so that their buttons keep the focus.
  #drawnChannels = "";
  #drawnRules = "";
  #formOpener = null; // the button that opened the rule form

  constructor(element) {
    this.element = element;
    this.channels = make("ul");
    this.channelForm = make("form");
    this.channelError = make("p", { role: "alert" });
    this.rules = make("ul");
    this.ruleActions = make("form");
    this.ruleError = make("p", { role: "alert" });
    this.addRule = button("Add rule", ({ target }) => this.#openRuleForm(target));
    this.ruleForm = new RuleForm(
      (rule) => this.#changeRules(rule),
      () => this.#onRuleFormClosed(),
    );
    element.append(
      make("summary", { textContent: "Notifications and alert rules" }),
      make("h2", { textContent: "Notifications" }),
      this.channels,
      this.channelForm,
      this.channelError,
      make("h2", { textContent: "Alert rules" }),
      this.rules,
      this.ruleActions,
      this.ruleForm.element,
      this.ruleError,
    );
    element.addEventListener("toggle", () => this.show());
  }

  // Refresh the lists if the section is open.
  async show() {
    if (!this.element.open || performance.now() < this.#nextRefresh) return;
    this.#nextRefresh = performance.now() + REFRESH_MS;
    const response = await get("v1/alerts");
    if (!response) return;
    const { channels, rules, may_change: isAdmin } = response;
    if (isAdmin !== this.#isAdmin) this.#drawForms(isAdmin);
    this.#drawChannels(channels);
    this.#drawRules(effectiveRules(rules));
  }

  #drawChannels(channels) {
    const state = JSON.stringify([this.#isAdmin, channels.map(({ id, label }) => [id, label])]);
    if (state !== this.#drawnChannels) {
      this.#drawnChannels = state;
      this.channels.replaceChildren(...channels.map((channel) => this.#channelItem(channel)));
      if (!channels.length) this.channels.append(make("li", { textContent: NO_CHANNELS }));
    }
    this.channels.querySelectorAll("span").forEach((status, index) => {
      setText(status, describeChannel(channels[index]));
    });
  }

  #drawRules(rules) {
    const state = JSON.stringify([this.#isAdmin, rules]);
    if (state === this.#drawnRules) return;
    this.#drawnRules = state;
    this.rules.replaceChildren(...rules.map((rule) => this.#ruleItem(rule)));
  }

  #channelItem(channel) {
    const { label } = channel;
    const buttons = [];
    if (this.#isAdmin) {
      const test = () => this.#change("v1/alerts/test", { channel: label }, this.channelError);
      const remove = ({ target }) => this.#askToRemove(channel, target.parentElement);
      buttons.push(button("Test", test));
      if (channel.id) buttons.push(button("Remove", remove));
    }
    return listItem(label, [], buttons);
  }

  // The page never shows a channel's full address, so a removal cannot be undone from here.
  #askToRemove({ id, label }, item) {
    const buttons = [...item.querySelectorAll("button")];
    const confirm = button("Remove for all machines", ({ detail: clickCount }) => {
      // This button may appear under the pointer, between the two clicks of a double click.
      if (clickCount < 2) this.#changeChannels({ remove: id });
    });
    confirm.ariaLabel = `${confirm.textContent}: ${label}`;
    const cancel = button("Cancel", () => {
      confirm.remove();
      cancel.replaceWith(...buttons);
      buttons.at(-1).focus();
    });
    for (const each of buttons) each.remove();
    item.append(confirm, cancel);
    cancel.focus();
  }

  #ruleItem(rule) {
    const removal = { remove: rule.rule, nodes: rule.nodes, subjects: rule.subjects };
    const buttons = [];
    if (this.#isAdmin) {
      buttons.push(button("Edit", ({ target }) => this.#openRuleForm(target, rule)));
      if (rule.shared) buttons.push(button("Remove", () => this.#changeRules(removal)));
    }
    const fullName = [rule.rule, ...rule.nodes, ...rule.subjects].join(" ");
    return listItem(rule.rule, withCodeSpans(describeRule(rule)), buttons, fullName);
  }

  #openRuleForm(opener, rule) {
    this.#formOpener = opener;
    setText(this.ruleError, "");
    this.ruleForm.open(rule);
  }

  #onRuleFormClosed() {
    setText(this.ruleError, "");
    const target = this.#formOpener.isConnected ? this.#formOpener : this.addRule;
    target.focus();
  }

  #drawForms(isAdmin) {
    this.#isAdmin = isAdmin;
    if (!isAdmin) {
      this.channelForm.replaceChildren(...readOnlyAlternative(ADD_CHANNEL_COMMAND));
      this.ruleActions.replaceChildren(...readOnlyAlternative(EDIT_RULE_COMMAND));
      return;
    }
    const address = make("input", {
      name: "add",
      placeholder: "ntfy:my-secret-topic",
      ariaLabel: "Channel",
      required: true,
      autocomplete: "off",
      autocapitalize: "off",
      spellcheck: false,
    });
    this.channelForm.replaceChildren(
      address,
      make("button", { textContent: "Add channel" }),
      make("small", { textContent: CHANNEL_HELP }),
    );
    this.channelForm.onsubmit = async (event) => {
      event.preventDefault();
      if (await this.#changeChannels({ add: address.value.trim() })) this.channelForm.reset();
    };
    this.ruleActions.replaceChildren(this.addRule);
  }

  #changeChannels(body) {
    return this.#change("v1/alerts/channels", body, this.channelError);
  }

  #changeRules(body) {
    return this.#change("v1/alerts/rules", body, this.ruleError);
  }

  // Send a change, show any error in `errorLine`, and return whether the change succeeded.
  async #change(path, body, errorLine) {
    const { error } = await send(path, body);
    setText(errorLine, error ?? "");
    if (error) errorLine.scrollIntoView({ block: "nearest" }); // it is below a long list
    this.#nextRefresh = 0;
    await this.show();
    return !error;
  }
}
