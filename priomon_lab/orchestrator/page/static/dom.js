// Creates and updates elements.

const darkScheme = matchMedia("(prefers-color-scheme: dark)");

export const byId = (id) => document.getElementById(id);

export function create(tag, className = "", ...children) {
  const element = Object.assign(document.createElement(tag), { className });
  element.append(...children);
  return element;
}

// Return the parts of a sentence for the terminal, with its `commands` as code.
export const markCode = (text) =>
  text.split(/`([^`]+)`/).map((part, index) => (index % 2 ? create("code", "", part) : part));

// Set text only if it differs, because screen readers announce every change.
export function setText(target, text) {
  const element = typeof target === "string" ? byId(target) : target;
  if (element.textContent !== text.replaceAll("`", "")) element.replaceChildren(...markCode(text));
}

// Return the value of a CSS variable, for drawing on a canvas.
export function readToken(name) {
  return getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
}

// Call `redraw` whenever the size of an element or the colour scheme changes.
export function onRestyle(element, redraw) {
  darkScheme.addEventListener("change", redraw);
  new ResizeObserver(redraw).observe(element);
}
