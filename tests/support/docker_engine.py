"""Runs containers on the machine's Docker engine, behind a socket that lists only those."""

import json
import re
import secrets
import socket
import subprocess
from contextlib import contextmanager
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingUnixStreamServer
from tempfile import TemporaryDirectory
from urllib.parse import quote

from tests.support.waiting import WAIT_SECONDS
from tests.support.webhook_server import serving

ENGINE_SOCKET = "/run/docker.sock"
DOCKERFILE = Path(__file__).parents[2] / "Dockerfile"
IMAGE = re.findall(r"^FROM (\S+) AS program$", DOCKERFILE.read_text("utf-8"), re.MULTILINE)[0]


def docker(*arguments):
    """Run the docker command, and return its output."""
    command = ["docker", f"--host=unix://{ENGINE_SOCKET}", *arguments]
    return subprocess.check_output(command, text=True, timeout=WAIT_SECONDS).strip()


class _Forwarder(StreamRequestHandler):
    """Passes a request to the engine, and limits a request for the list to the server's label."""

    timeout = WAIT_SECONDS

    def handle(self):
        request = b"".join(iter(lambda: self.rfile.readline().removeprefix(b"\r\n"), b""))
        label_filter = quote(json.dumps({"label": [self.server.label]}))
        request = request.replace(b"?all=1", f"?all=1&filters={label_filter}".encode())
        with socket.socket(socket.AF_UNIX) as engine:
            engine.settimeout(WAIT_SECONDS)
            engine.connect(ENGINE_SOCKET)
            engine.sendall(request + b"\r\n")
            while received := engine.recv(65536):
                self.wfile.write(received)


class Containers:
    """The containers of one test. `docker_host` is the value of DOCKER_HOST that shows them."""

    def __init__(self, label, docker_host):
        self._label = label
        self.docker_host = docker_host

    def start(self, role, script, *options):
        """Start a container that runs a shell script, and return its name."""
        name = f"{self._label}-{role}"
        options = (f"--name={name}", f"--label={self._label}", "--network=none", *options)
        docker("run", "--detach", *options, IMAGE, "sh", "-c", script)
        return name


@contextmanager
def own_containers():
    """Yield a `Containers`, and remove its containers afterwards."""
    label = f"priomon-test-{secrets.token_hex(4)}"
    with TemporaryDirectory() as folder:  # the length of a socket's path is limited
        server = ThreadingUnixStreamServer(f"{folder}/docker.sock", _Forwarder)
        server.label = label
        try:
            with serving(server):
                yield Containers(label, f"unix://{server.server_address}")
        finally:
            if ids := docker("ps", "--all", "--quiet", f"--filter=label={label}").split():
                docker("rm", "--force", *ids)
