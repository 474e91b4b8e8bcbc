// Moves the focus and the scroll position when the view changes, and handles the keyboard.

import { useLayoutEffect } from "../lib/preact.js";
import { navigate, pageHash, routeStore } from "../lib/router.js";

const MAX_RETURN_FRAMES = 5;

/** The last state of the list from which a machine or check was opened. */
let list = { page: "", hash: "", scroll: 0 };
/** The view that is on the screen. `hash` is its fragment. */
let current = { key: "", hash: "", backHash: "" };

// This listener runs before the new view is rendered, while the scroll position is the old view's.
routeStore.subscribe(() => {
  if (!current.backHash) list.scroll = scrollY;
});

// An incident below the charts links to another period of the same view.
addEventListener("hashchange", () => {
  if (routeStore.value.has("span")) {
    document.querySelector(".period")?.scrollIntoView({ block: "center" });
  }
});

addEventListener("keydown", (event) => {
  const isTyping =
    event.target instanceof Element && event.target.matches("input, textarea, select");
  const hasModifier = event.ctrlKey || event.metaKey || event.altKey;
  if (isTyping || hasModifier || document.querySelector("dialog")) return;
  const search = document.getElementById("find");
  if (event.key === "/" && search) {
    event.preventDefault();
    search.focus();
  }
  if (event.key === "Escape" && current.backHash) navigate(current.backHash);
});

/**
 * Return to the row that led to the view with this fragment.
 * @param {string} hash
 */
async function returnToRow(hash) {
  // A long list first measures its rows, and renders them only after it has been scrolled.
  for (let frame = 0; frame < MAX_RETURN_FRAMES; frame++) {
    scrollTo(0, list.scroll);
    await new Promise(requestAnimationFrame);
    const link = [...document.querySelectorAll("a")].findLast((each) => each.hash === hash);
    if (link) return link.focus({ preventScroll: true });
  }
}

/**
 * Return a key that identifies the view, and the fragment of the list that it belongs to.
 * @param {import("./app.js").View | null} view
 */
export function useNavigation(view) {
  const isList = view?.name === undefined;
  const viewKey = view ? JSON.stringify([view.page, view.name]) : "";
  let backHash = "";
  if (view && !isList) backHash = list.page === view.page ? list.hash : pageHash(view.page);

  useLayoutEffect(() => {
    const previous = current;
    const hash = `#${routeStore.value}`; // `location.hash` changes before the view does
    current = { key: viewKey, hash, backHash };
    if (previous.key && previous.key !== viewKey) {
      if (isList && previous.backHash && list.page === view?.page) {
        returnToRow(previous.hash);
      } else {
        scrollTo(0, 0);
        document.getElementById("headline")?.focus({ preventScroll: true });
      }
    }
    if (view && isList) list = { ...list, page: view.page, hash };
  });
  return { viewKey, backHash };
}
