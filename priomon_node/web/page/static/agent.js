// Follows the agent that served the page. When that dies, the page goes on at another one.

const SILENCE = 2000; // ms without news until the agent counts as lost; it sends some every second
const RESTART = 5000; // ms that an agent may take to come back before the page goes on elsewhere
const AGAIN = 1000; // ms between two rounds of asking who is there
const PATIENCE = 700; // ms for an answer to that
const ASIDE = 15000; // ms between two looks while the page is hidden
const TRIES = 3; // times that the agent answers but its stream does not come, until the page asks instead
const ASKING = 2000; // ms between two questions then
const ANSWER = 10000; // ms that the answer to one may take

// A path of the agent, which a proxy may serve below another one.
export const at = (path) => new URL(`../${path}`, import.meta.url).href;

// The name of a machine as part of a path. Browsers take "." and ".." for directions, however they are encoded.
export const segment = (name) => encodeURIComponent(/^\.\.?$/.test(name) ? `${name}/` : name);

async function healthy(url) {
  const answer = await fetch(url, { signal: AbortSignal.timeout(PATIENCE), cache: "no-store" });
  if (!answer.ok) throw new Error(answer.status);
  return new URL(url).origin;
}

export class Agent {
  #source = null;
  #timer = 0;
  #ticket = "";
  #failed = 0; // tries

  // `take` gets all news, and notes in the page where other agents answer. `lost` is called with the time since the last ones, and why there
  // are none, whenever nobody was found.
  constructor(take, lost) {
    Object.assign(this, { take, lost });
    this.heard = performance.now();
    // A browser opens six connections to one server, so a page that nobody looks at holds none. It asks now and then, for its title.
    document.addEventListener("visibilitychange", () => this.#connect());
    this.#connect();
  }

  #wait(then, milliseconds) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(then, milliseconds);
  }

  #disconnect() {
    this.#source?.close();
    this.#source = null;
  }

  #hear(news) {
    this.heard = performance.now();
    this.#ticket = news.ticket;
    this.take(news);
  }

  #connect() {
    this.#disconnect();
    if (this.#failed >= TRIES) {
      this.#ask();
      return;
    }
    const source = (this.#source = new EventSource(at("v1/live")));
    const seek = () => {
      if (this.#source === source) this.#seek();
    };
    source.onerror = seek;
    this.#wait(seek, SILENCE);
    source.addEventListener("news", (event) => {
      this.#failed = 0;
      this.#hear(JSON.parse(event.data));
      if (document.hidden) {
        this.#disconnect();
        this.#wait(() => this.#connect(), ASIDE);
      } else this.#wait(seek, SILENCE);
    });
  }

  // For proxies that let no stream pass: ask again and again. The answer also says why, if the agent refuses.
  async #ask() {
    clearTimeout(this.#timer);
    const answer = await fetch(at("v1/live?once"), { signal: AbortSignal.timeout(ANSWER) }).catch(() => null);
    const news = await answer?.json().catch(() => null); // a proxy may answer with a page of its own
    if (answer?.status === 401) location.reload(); // for the password
    else if (answer?.ok && news) this.#hear(news);
    else if (answer && !answer.ok) this.#miss(news?.error ?? `The answer is ${answer.status}`);
    else this.#miss("No news arrives from this machine");
    if (answer) this.#wait(() => this.#connect(), document.hidden ? ASIDE : ASKING);
    else this.#seek();
  }

  #miss(reason) {
    this.lost((performance.now() - this.heard) / 1000, reason);
  }

  // Connect again if the agent answers; else go to the first other one that does.
  async #seek() {
    this.#disconnect();
    const elsewhere = document.body.dataset.elsewhere?.split(" ").filter(Boolean) ?? [];
    const others = Promise.any(elsewhere.map((origin) => healthy(`${origin}/healthz`))).catch(() => null);
    if (await healthy(at("healthz")).catch(() => null)) {
      this.#failed += 1;
      this.#wait(() => this.#connect(), AGAIN);
      return;
    }
    const other = await others;
    if (other !== null && performance.now() - this.heard > RESTART) {
      location.replace(`${other}/${this.#ticket && `login?ticket=${this.#ticket}`}${location.hash}`);
      return;
    }
    if (other === null) this.#miss("No machine answers");
    this.#wait(() => this.#seek(), AGAIN);
  }
}
