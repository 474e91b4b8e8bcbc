// Loads the settings of a scenario when it is chosen.

document.getElementById("scenario")?.addEventListener("change", ({ target }) => {
  location.assign(`/start?scenario=${encodeURIComponent(target.value)}#scenario`);
});
