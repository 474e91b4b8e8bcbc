"""Local servers that stand in for notification services."""

import json
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

POLL_SECONDS = 0.01  # a server takes this long to shut down


class WebhookHandler(BaseHTTPRequestHandler):
    """A handler that records each POST. A numeric path such as /404 selects the status code."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.requests.append((self.path, dict(self.headers), json.loads(body)))
        status = int(self.path[1:]) if self.path[1:].isdecimal() else 200
        self.send_response(status)
        if status == 301:
            self.send_header("Location", "https://example.org/new")
        if self.server.retry_after is not None:
            self.send_header("Retry-After", self.server.retry_after)
        self.end_headers()
        self.wfile.write(b"thanks")

    def do_GET(self):
        """Answer as Healthchecks does if its only check is /known. The home page is broken."""
        self.send_response(501 if self.path == "/" else 200)
        self.end_headers()
        self.wfile.write(b"OK" if self.path == "/known" else b"OK (not found)")

    def log_message(self, *_):
        pass


class WebhookServer(ThreadingHTTPServer):
    """An HTTP server on a free port. `requests` has (path, headers, JSON body) for each POST."""

    def __init__(self, host="127.0.0.1", port=0):
        super().__init__((host, port), WebhookHandler)
        self.address = f"{host}:{self.server_port}"
        self.requests = []
        self.retry_after = None

    @property
    def bodies(self):
        return [body for _, _, body in self.requests]


@contextmanager
def serving(server):
    """Run a `socketserver` server in a thread, and yield its port."""
    Thread(target=server.serve_forever, args=(POLL_SECONDS,), daemon=True).start()
    try:
        yield server.server_address[1]
    finally:
        server.shutdown()
        server.server_close()
