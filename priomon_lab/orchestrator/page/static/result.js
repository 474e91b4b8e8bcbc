// Shows the stored summary of a finished run, and what changed since the previous run.

import { byId, create, markCode, setText } from "./dom.js";

function createRow([name, ...cells]) {
  const heading = Object.assign(create("th", "", name), { scope: "row" });
  return create("tr", "", heading, ...cells.map((cell) => create("td", "", ...markCode(cell))));
}

function fillTable(id, { headings = [], rows = [] }) {
  const head = create("tr", "", ...headings.map((heading) => create("th", "", heading)));
  byId(id).replaceChildren(create("thead", "", head), create("tbody", "", ...rows.map(createRow)));
}

function fillList(id, sentences) {
  const items = sentences.filter(Boolean).map((text) => create("li", "", ...markCode(text)));
  byId(id).replaceChildren(...items);
}

export function showResult({ result, seed }) {
  byId("result").hidden = !result;
  if (!result) return;
  const { number, faults, overview, groups, metrics, notes, trade, effects = [] } = result;
  setText("summary-title", `Summary of ${number ? `run ${number}` : "the live run"}, seed ${seed}`);
  fillList("summary-faults", faults);
  fillTable("overview", { rows: overview });
  fillTable("by-group", groups);
  byId("by-group").hidden = !groups.rows.length;
  fillTable("by-metric", metrics);
  fillList("summary-notes", [groups.note, metrics.note, ...notes]);

  byId("since").hidden = !effects.length;
  setText("changed", trade?.title ?? "");
  setText("effects", effects.join("\n"));
  setText("trade-note", trade?.note ?? "");
  fillTable("trade", trade ?? {});
  for (const row of byId("trade").tBodies[0].rows) row.dataset.effect = row.lastChild.textContent;
}
