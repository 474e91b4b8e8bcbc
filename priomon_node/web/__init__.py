"""An agent's HTTP server: access control, the JSON API, the web page and /metrics."""
