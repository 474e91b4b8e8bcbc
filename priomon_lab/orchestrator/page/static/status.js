// Shows the phase of the run, its key figures, the links to its results, and its log.

import { byId, create, markCode, setText } from "./dom.js";
import { formatBytes, formatPercent, formatSeconds } from "./format.js";

const PHASES = {
  gathering: "Waiting for agents",
  live: "Running the scenario on real agents",
  simulated: "Simulating the same scenario",
  reporting: "Writing the plots and the report",
  complete: "Complete",
  interrupted: "Stopped",
  failed: "Failed",
};

// Return the headline and its tone.
function describePhase({ phase, problem, inconclusive, inside }) {
  if (problem) return ["Failed", "failed"];
  if (inconclusive) return ["Complete, but inconclusive", "doubtful"];
  if (inside) return ["Complete: live and simulated agree", "passed"];
  if (inside === false) return ["Complete: live and simulated differ", "failed"];
  return [PHASES[phase], ""];
}

export function showStatus(state) {
  const { nodes, loss, result } = state;
  const [headline, tone] = describePhase(state);
  document.title = `${state.scenario} · PrioMon`;
  byId("status").dataset.tone = tone;
  setText("phase", headline);
  const difference = state.inside === false ? result?.verdict : null;
  const stopped = state.phase === "interrupted" ? state.log.at(-1).line : "";
  setText("reason", state.problem ?? state.inconclusive ?? difference ?? stopped);
  setText("title", state.scenario);
  const losses = loss ? [`${Number((loss * 100).toPrecision(3))}% packet loss`] : [];
  const workload = state.workload ? [`${state.workload} workload`] : [];
  const details = [`${state.node_count} nodes`, ...losses, ...workload, `seed ${state.seed}`];
  if (state.slowdown > 1) details.push(`slowed ${state.slowdown} times`);
  details.push(`the network is ${state.network}`);
  setText("details", details.join(" · "));
  const running = nodes.filter(({ stopped }) => !stopped).length;
  setText("answering", nodes.length ? `${running} of ${nodes.length}` : "-");
  setText("coverage", state.coverage == null ? "-" : formatPercent(state.coverage));
  const isLive = state.phase === "live";
  setText("rate-name", isLive ? "Traffic now" : "Traffic");
  const current = isLive && state.point ? `${formatBytes(state.point[2])}/s` : "-";
  setText("rate", result?.traffic ?? current);
  byId("repeat").hidden = state.running;
  byId("stop").hidden = !state.running;
  showBar(state);
  showLinks(state);
  showLog(state);
}

function showBar({ running, phase, t_seconds: now, duration_seconds: duration }) {
  const bar = byId("bar");
  bar.hidden = !running;
  bar.value = phase === "reporting" ? 1 : Math.min(now / duration, 1);
  setText(
    "remaining",
    phase === "live" ? ` · ${formatSeconds(now)} of ${formatSeconds(duration)}` : "",
  );
}

function showLinks(state) {
  const links = byId("links");
  const folder = `/runs/${encodeURIComponent(state.folder)}`;
  const targets = [];
  if (state.result?.report) targets.push([`${folder}/${state.result.report}`, "Report", "button"]);
  if (!state.running) targets.push(["/start", "Change settings", "button plain"]);
  const key = targets.join();
  if (links.dataset.shown === key) return;
  links.dataset.shown = key;
  links.replaceChildren(
    ...targets.map(([href, text, style]) => Object.assign(create("a", style, text), { href })),
  );
}

function showLog({ number, log: lines }) {
  const log = byId("log");
  const key = `${number} ${lines.length} ${lines.at(-1)?.unix_seconds}`;
  if (log.dataset.shown === key) return;
  log.dataset.shown = key;
  const isAtBottom = log.scrollTop + log.clientHeight >= log.scrollHeight - 4;
  log.replaceChildren(
    ...lines.map(({ unix_seconds: when, line }) =>
      create(
        "div",
        "reason",
        create("time", "", new Date(when * 1000).toLocaleTimeString()),
        ...markCode(line),
      ),
    ),
  );
  if (isAtBottom) log.scrollTop = log.scrollHeight;
}
