"""UDP and HTTP in memory."""

import asyncio
import io
from email.utils import formatdate
from errno import ECONNREFUSED, ENETUNREACH

from priomon_core.state.identity import Address
from tests.support.app_client import send_request


class UdpSocket(asyncio.DatagramTransport):
    """A stand-in for `UdpTransport`."""

    def __init__(self, host, protocol):
        super().__init__()
        self.host = host
        self._protocol = protocol
        self._is_closed = asyncio.Event()
        host.cluster.endpoints[host.address] = self
        protocol.connection_made(self)

    def datagram_received(self, data, source):
        if not self._is_closed.is_set():
            self._protocol.datagram_received(data, source)

    def error_received(self, error):
        if not self._is_closed.is_set():
            self._protocol.error_received(error)

    def sendto(self, data, addr=None):
        if Address(*addr) in self.host.cluster.unroutable:
            raise OSError(ENETUNREACH, "Network is unreachable")
        self.host.cluster.deliver(bytes(data), self.host.address, Address(*addr))

    def close(self):
        if not self._is_closed.is_set():
            self._is_closed.set()
            del self.host.cluster.endpoints[self.host.address]
            self._protocol.connection_lost(None)

    async def closed(self):
        await self._is_closed.wait()


class HttpConnection:
    """A stand-in for `HTTPConnection`. `caller` is a `Host`, or None for the admin's commands."""

    sock = None

    def __init__(self, cluster, caller, address):
        self._cluster = cluster
        self._caller = caller
        self._address = address

    def request(self, method, path, body, headers):
        server = self._find_server()
        self._date = server.context.copy().run(formatdate, usegmt=True)
        headers = {name.lower(): value for name, value in headers.items()}
        headers["host"] = str(self._address)
        content = body.encode() if isinstance(body, str) else body
        call = send_request(server.app, method, path, content, headers=headers)
        if not self._cluster.loop.is_running():
            self._response = server.run(call)
            return
        try:  # another agent is asking, and its thread is a plain call here
            server.context.copy().run(call.send, None)
        except StopIteration as finished:
            self._response = finished.value
        else:
            self._cluster.errors.append(f"{path} did not answer another agent at once")
            call.close()
            raise TimeoutError

    def getresponse(self):
        status, headers, body = self._response
        return HttpResponse(status, {**headers, "Date": self._date}, body)

    def close(self):
        pass

    def _find_server(self):
        for host in self._cluster.running:
            if host.url == f"http://{self._address}":
                if self._caller and self._cluster.cut(self._caller.address, host.address):
                    raise TimeoutError
                return host
        raise ConnectionRefusedError(ECONNREFUSED, "Connection refused")


class HttpResponse(io.BytesIO):
    def __init__(self, status, headers, body):
        super().__init__(body)
        self.status = status
        self.headers = headers

    def getheader(self, name):
        return self.headers.get(name.lower())
