// Keep the URL fragment across the login, so that a link to a machine still opens that machine.
document.forms[0].action += location.hash;

// Without cookies, a correct password would lead straight back to this form.
document.cookie = "probe=1; max-age=9; samesite=lax";
if (!document.cookie.includes("probe=1")) {
  const error = /** @type {HTMLElement} */ (document.getElementById("wrong"));
  error.textContent = "This page needs a cookie to log you in. Allow cookies for this address.";
  error.hidden = false;
}

/** @type {HTMLAnchorElement} */ (document.querySelector("#way-back a")).hash = location.hash;
