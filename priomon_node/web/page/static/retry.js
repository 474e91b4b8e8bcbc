// Reloads the page if one of its scripts failed to load, for example because the agent restarted.
// It first waits until the script is available; reloading earlier would leave the browser on its
// error page.

const RETRY_MS = 2000;

function reloadWhenAvailable(url) {
  fetch(url, { cache: "no-store" }).then(
    () => location.reload(),
    () => setTimeout(reloadWhenAvailable, RETRY_MS, url),
  );
}

function onLoadError({ target }) {
  if (target instanceof HTMLScriptElement) setTimeout(reloadWhenAvailable, RETRY_MS, target.src);
}

addEventListener("error", onLoadError, { capture: true });
