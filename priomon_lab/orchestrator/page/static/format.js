// Formats numbers for display.

export function formatSeconds(value) {
  if (value >= 90) return `${Math.floor(value / 60)} min ${Math.round(value % 60)} s`;
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} s`;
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
