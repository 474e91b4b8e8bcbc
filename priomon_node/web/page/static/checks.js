// The table of checks and heartbeats, problems first.

import { button, checkHash } from "./controls.js";
import { make, setText } from "./elements.js";
import { formatResponseTime } from "./format.js";
import { DailyBars, STATES, UPTIME_PERIODS, describeState, describeUptimes, stateMark } from "./uptime.js";

const COLLAPSED_ROWS = 8; // so that the machines stay within reach

const compareNames = new Intl.Collator(undefined, { numeric: true }).compare;
const rank = ({ state }) => Object.keys(STATES).indexOf(state);

// Return a key that identifies a check. Several machines can have their own check of the same name.
export const checkKey = ({ name, node }) => JSON.stringify([name, node || null]);

export const checkTitle = ({ name, node }) => (node ? `${name} on ${node}` : name);

function cell(className, ...children) {
  return make("td", { className, role: "cell" }, ...children);
}

function heading(className, textContent) {
  return make("th", { className, textContent, scope: "col", role: "columnheader" });
}

// Return one mark per machine that runs the check. The tooltip and screen readers give the details.
function resultMarks(results) {
  return results.map((result) => {
    const text = `${result.node}: ${describeState(result)}`;
    const properties = { role: "img", ariaLabel: text, title: text };
    return Object.assign(stateMark(result.state), properties, { ariaHidden: null });
  });
}

class CheckRow {
  #check = null;

  constructor(check) {
    this.mark = stateMark(check.state);
    this.target = make("small");
    this.state = cell("verdict");
    this.results = cell("results");
    this.response = cell("response");
    this.bars = new DailyBars();
    this.uptimes = UPTIME_PERIODS.map(({ key }) => cell(`uptime last-${key}`));
    const link = make("a", { textContent: checkTitle(check), href: checkHash(check) });
    const name = make("th", { scope: "row", role: "rowheader" }, this.mark, link, this.target);
    const cells = [this.state, this.results, this.response, cell("days", this.bars.element)];
    this.element = make("tr", { role: "row" }, name, ...cells, ...this.uptimes);
  }

  show(check) {
    if (check === this.#check) return; // the agent sends a check only when it has changed
    this.#check = check;
    this.element.className = STATES[check.state].severity;
    this.mark.dataset.state = check.state;
    setText(this.target, check.target === check.name ? "" : check.target);
    setText(this.state, describeState(check));
    this.results.replaceChildren(...resultMarks(check.results));
    setText(this.response, formatResponseTime(check.response_seconds));
    this.bars.show(check.days);
    describeUptimes(check).forEach(({ figure, basis }, index) => {
      setText(this.uptimes[index], figure);
      this.uptimes[index].title = basis;
    });
  }
}

export class CheckTable {
  #rows = new Map();
  #checks = new Map();
  #isExpanded = false;

  constructor(element) {
    this.body = make("tbody", { role: "rowgroup" });
    this.toggle = button("", () => {
      this.#isExpanded = !this.#isExpanded;
      this.#draw();
    });
    const headings = make(
      "tr",
      { role: "row" },
      heading("", "Check"),
      heading("verdict", "State"),
      heading("results", "Machines"),
      heading("response", "Response"),
      heading("days", "Daily uptime"),
      ...UPTIME_PERIODS.map(({ key, label }) =>
        Object.assign(heading(`uptime last-${key}`, label), { ariaLabel: `Uptime, ${label}` }),
      ),
    );
    const head = make("thead", { role: "rowgroup" }, headings);
    element.append(make("table", { role: "table" }, head, this.body), this.toggle);
  }

  // Update the table. `checks` is a Map by `checkKey`.
  show(checks) {
    if (checks === this.#checks) return;
    this.#checks = checks;
    this.#draw();
  }

  #draw() {
    const sorted = [...this.#checks.values()].sort(
      (a, b) => rank(a) - rank(b) || compareNames(checkTitle(a), checkTitle(b)),
    );
    const shown = this.#isExpanded ? sorted : sorted.slice(0, COLLAPSED_ROWS);
    this.toggle.hidden = sorted.length <= COLLAPSED_ROWS;
    setText(this.toggle, this.#isExpanded ? "Show fewer" : `Show all ${sorted.length} checks`);

    const keys = new Set(shown.map(checkKey));
    for (const [key, { element }] of this.#rows) {
      if (keys.has(key)) continue;
      element.remove();
      this.#rows.delete(key);
    }
    let next = this.body.firstChild;
    for (const check of shown) {
      const key = checkKey(check);
      if (!this.#rows.has(key)) this.#rows.set(key, new CheckRow(check));
      const row = this.#rows.get(key);
      row.show(check);
      // Move only the rows that are out of place, because a moved row loses the focus.
      if (row.element === next) next = next.nextSibling;
      else this.body.insertBefore(row.element, next);
    }
  }
}
