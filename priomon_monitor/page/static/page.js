// The entry point of the page. docs/design/architecture.md describes the folders.

import { App } from "./frame/app.js";
import { connect } from "./lib/cluster.js";
import { html, render } from "./lib/preact.js";

connect();
render(html`<${App} />`, /** @type {HTMLElement} */ (document.getElementById("app")));
