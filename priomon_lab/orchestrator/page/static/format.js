// Formats numbers and orders names for display.

// Return the indexes of the nodes in the order of their names.
export function orderByName(nodes) {
  return [...nodes.keys()].sort((a, b) =>
    nodes[a].name.localeCompare(nodes[b].name, "en", { numeric: true }),
  );
}

export function formatSeconds(value) {
  if (value >= 90) return `${Math.floor(value / 60)} min ${Math.floor(value % 60)} s`;
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} s`;
}

export function formatLatency(seconds) {
  const text = seconds < 0.9995 ? `${Math.round(seconds * 1000)} ms` : formatSeconds(seconds);
  return text.replaceAll(" ", "\u00a0");
}

// Round down, so that 100% appears only when the share is exactly 1.
export function formatPercent(share) {
  return `${Math.floor(share * 1000) / 10}%`;
}

export function formatBytes(count) {
  for (const [factor, unit] of [
    [1e9, "GB"],
    [1e6, "MB"],
    [1e3, "kB"],
  ]) {
    if (count >= factor) return `${(count / factor).toPrecision(3)} ${unit}`;
  }
  return `${Math.round(count)} B`;
}
