// Shows the stored summary of a finished run, and what changed since the previous run.

import { byId, create, setText } from "./dom.js";

function createRow([name, ...cells]) {
  const heading = Object.assign(create("th", "", name), { scope: "row" });
  return create("tr", "", heading, ...cells.map((cell) => create("td", "", cell)));
}

function fillTable(id, { headings = [], rows = [] }) {
  const head = create("tr", "", ...headings.map((heading) => create("th", "", heading)));
  byId(id).replaceChildren(create("thead", "", head), create("tbody", "", ...rows.map(createRow)));
}

export function showResult({ result, seed }) {
  byId("result").hidden = !result;
  if (!result) return;
  const { number, overview, groups, metrics, notes, trade, effects } = result;
  setText("summary-title", `Summary of run ${number}, seed ${seed}`);
  fillTable("overview", { rows: overview });
  fillTable("by-group", groups);
  byId("by-group").hidden = !groups.rows.length;
  fillTable("by-metric", metrics);
  byId("summary-notes").replaceChildren(
    ...[groups.note, metrics.note, ...notes].filter(Boolean).map((note) => create("li", "", note)),
  );

  byId("since").hidden = !effects.length;
  setText("changed", trade?.title ?? "");
  setText("effects", effects.join("\n"));
  setText("trade-note", trade?.note ?? "");
  fillTable("trade", trade ?? {});
  for (const row of byId("trade").tBodies[0].rows) row.dataset.effect = row.lastChild.textContent;
}
