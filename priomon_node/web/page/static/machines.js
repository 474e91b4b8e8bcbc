// The table of all machines. The tile view shows the same rows with different CSS. Only rows on or
// near the screen are updated, which keeps the page fast with a thousand machines.

import { make } from "./elements.js";
import { formatTags, metricTitle } from "./format.js";
import { metricSeverities } from "./notices.js";
import { Row } from "./row.js";
import { Trends } from "./trends.js";

const RESORT_MS = 5000; // while the table is sorted by a changing value
const BUILT_IN_METRICS = 4;
const MAX_COLUMNS = 6; // of metrics; the view of one machine shows all
const SEVERITIES = ["bad", "warn", "fine", "gone"];

const SORT_KEYS = new Map([
  ["worst", (node) => SEVERITIES.indexOf(node.severity)],
  ["name", () => 0], // every order falls back to the name
  ["age", (node) => node.sampledAt ?? 0],
]);

const compareNames = new Intl.Collator(undefined, { numeric: true }).compare;

function sortHeading(text, sort, className = "") {
  const button = make("button", { type: "button", textContent: text, name: "sort", value: sort });
  return make("th", { scope: "col", role: "columnheader", className }, button);
}

export class MachineTable {
  #rows = new Map();
  #metrics = [];
  #columns = []; // the metrics that have a column
  #context = {}; // the argument of `Row.show`
  #sort = "worst";
  #lastSorted = 0;
  #viewport = new IntersectionObserver((entries) => this.#onScroll(entries), { rootMargin: "200px" });

  search = "";
  matchCount = 0;

  constructor(table) {
    this.table = table;
    this.body = table.tBodies[0];
    this.headings = table.tHead.rows[0];
    // A machine's link covers its whole row, so the event's target is never a cell.
    this.body.addEventListener("pointermove", ({ target, clientX, clientY }) => {
      const cell = document.elementsFromPoint(clientX, clientY).find((each) => each.matches("td"));
      target.closest("tr")?.row.setTooltip(cell);
    });
  }

  // Update the table. `nodes` is a Map by name.
  show({ nodes, metrics, notices, has_history: hasHistory }) {
    if (metrics !== this.#metrics) this.#setColumns(metrics, hasHistory);
    const now = performance.now();
    this.#context.now = now;
    this.#context.severities = metricSeverities(notices);

    let hasNewOrder = false;
    for (const [name, { element }] of this.#rows) {
      if (nodes.has(name)) continue;
      this.#viewport.unobserve(element);
      element.remove();
      this.#rows.delete(name);
      hasNewOrder = true; // the number of matches may have changed
    }
    for (const [name, node] of nodes) {
      const row = this.#rows.get(name);
      if (row?.node.severity !== node.severity) hasNewOrder = true;
      if (row) row.node = node;
      else this.#rows.set(name, new Row(node, this.#columns));
    }

    // Rows that are sorted by a value stay in place while the user points at them.
    const isSortedByValue = this.#sort !== "worst" && this.#sort !== "name";
    const isResortDue = isSortedByValue && now - this.#lastSorted > RESORT_MS;
    if (hasNewOrder || (isResortDue && !this.body.matches(":hover, :focus-within"))) {
      this.arrange(this.#sort, this.search);
    }
    for (const row of this.#rows.values()) {
      if (row.visible) row.show(this.#context);
    }
  }

  #onScroll(entries) {
    for (const { target, isIntersecting } of entries) {
      target.row.visible = isIntersecting;
      if (isIntersecting) target.row.show(this.#context);
    }
  }

  #setColumns(metrics, hasHistory) {
    this.#metrics = metrics;
    metrics.forEach((metric, index) => (metric.index = index));
    this.#columns = metrics.filter(({ listed }) => listed);

    // On narrow screens the style sheet hides the columns with the highest ranks.
    const builtIn = this.#columns.slice(0, BUILT_IN_METRICS);
    builtIn.sort((a, b) => (b.unit === "%") - (a.unit === "%"));
    const ranked = [...builtIn, ...this.#columns.slice(BUILT_IN_METRICS)];
    ranked.forEach((metric, rank) => (metric.rank = Math.min(rank, MAX_COLUMNS)));

    const trendMetric = ranked[0];
    const hasTrend = hasHistory && trendMetric.unit === "%";
    this.#context.trends = hasTrend ? new Trends(trendMetric.name) : null;
    this.table.classList.toggle("no-trend", !hasTrend);

    this.#viewport.disconnect();
    for (const { element } of this.#rows.values()) element.remove();
    this.#rows.clear();
    this.headings.replaceChildren(sortHeading("Machine", "name"));
    for (const { name, rank, index } of this.#columns) {
      const heading = sortHeading(metricTitle(name), `${index}`);
      heading.dataset.rank = rank;
      this.headings.append(heading);
    }
    const trendTitle = `${metricTitle(trendMetric.name)}, last hour`;
    this.headings.append(
      make("th", { className: "trend", ariaHidden: "true", textContent: trendTitle }),
      sortHeading("Age", "age", "age"),
    );
  }

  // Sort by "worst", "name", "age" or a metric's index, and hide rows that do not match `search`.
  arrange(sort, search) {
    this.#sort = sort;
    this.#lastSorted = performance.now();
    this.search = search;
    this.matchCount = 0;

    const key = SORT_KEYS.get(sort) ?? ((node) => -(node.values[sort]?.[0] ?? -1));
    const rows = [...this.#rows.values()];
    rows.sort((a, b) => key(a.node) - key(b.node) || compareNames(a.node.name, b.node.name));

    const needle = search.toLowerCase();
    let next = this.body.firstChild;
    for (const { node, element } of rows) {
      const text = [node.name, node.address, ...formatTags(node)].join(" ");
      element.hidden = !text.toLowerCase().includes(needle);
      if (!element.hidden) this.matchCount += 1;
      if (!element.parentNode) this.#viewport.observe(element);
      // Move only the rows that are out of place, because a moved row loses the focus.
      if (element === next) next = next.nextSibling;
      else this.body.insertBefore(element, next);
    }

    const direction = sort === "name" ? "ascending" : "descending";
    for (const cell of this.headings.cells) {
      cell.ariaSort = cell.firstElementChild?.value === sort ? direction : null;
    }
  }
}
