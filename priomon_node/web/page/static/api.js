// Requests to the agent that served the page.

// Return the URL of an agent's path. It is relative to this script, because a proxy may serve the
// page under a prefix.
export const agentUrl = (path) => new URL(`../${path}`, import.meta.url).href;

// Encode a machine's name as a path segment. Browsers resolve "." and ".." however they are encoded,
// so those names get a trailing slash, which the agent removes.
export function pathSegment(name) {
  const isDotSegment = name === "." || name === "..";
  return encodeURIComponent(isDotSegment ? `${name}/` : name);
}

// Return the JSON response to a GET request, or null if the request fails.
export async function get(path) {
  const response = await fetch(agentUrl(path)).catch(() => null);
  return response?.ok ? response.json().catch(() => null) : null;
}

// Return whether the user may make changes.
export async function isAdmin() {
  return Boolean((await get("v1/silences"))?.may_change);
}

// Send a change. Returns { result } on success and { error } otherwise.
export async function send(path, body, method = "POST") {
  const options = {
    method,
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  };
  const response = await fetch(agentUrl(path), options).catch(() => null);
  if (!response) return { error: "That did not work: the agent is not responding" };
  const result = await response.json().catch(() => ({})); // a proxy may respond with HTML
  if (response.ok) return { result };
  return { error: `That did not work: ${result.error ?? `HTTP ${response.status}`}` };
}
