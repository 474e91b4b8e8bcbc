// Keep the URL fragment across the login, so that a link to a machine still opens that machine.
document.forms[0].action += location.hash;

// Without cookies, a correct password would lead straight back to this form.
document.cookie = "probe=1; max-age=9; samesite=lax";
if (!document.cookie.includes("probe=1")) {
  const error = /** @type {HTMLElement} */ (document.getElementById("wrong"));
  error.textContent = "This page needs a cookie to log you in. Allow cookies for this address.";
  error.hidden = false;
}

// Only a link on the page leads to this path. At any other, the form is all there is to see.
if (location.pathname.endsWith("/login") && history.length > 1) {
  const wayBack = /** @type {HTMLElement} */ (document.getElementById("way-back"));
  wayBack.hidden = false;
  /** @type {HTMLAnchorElement} */ (wayBack.firstChild).hash = location.hash;
}
