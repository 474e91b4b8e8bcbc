// Helpers that create and update DOM elements.

export function make(tag, properties = {}, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

// Set an element's text. Unchanged text is left alone, which saves the browser a layout.
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

// Split a text into strings, and <code> elements for the commands between backticks.
export function withCodeSpans(text) {
  return text.split("`").map((part, index) => (index % 2 ? make("code", {}, part) : part));
}

// Draw a percentage as a bar that is solid up to `low` and fades out at `high`.
export function fillBar(bar, [value, low, high]) {
  const position = (percent) => `${Math.min(Math.max(percent ?? value, 0), 100).toFixed(1)}%`;
  const from = position(low);
  const to = position(high);
  if (bar.dataset.ends === `${from} ${to}`) return;
  bar.dataset.ends = `${from} ${to}`;
  bar.style.setProperty("--low", from);
  bar.style.setProperty("--high", to);
}
