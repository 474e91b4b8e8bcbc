"""A DNS server on loopback, for tests of DNS probes."""

import threading
from contextlib import ExitStack, contextmanager
from socketserver import BaseRequestHandler, TCPServer, UDPServer

import dns.flags
import dns.message
import dns.query
import dns.rcode
import dns.rdatatype
import dns.rrset

from tests.support.webhook_server import serving


class DnsServer:
    """Answers from `records`, which maps (name, type) to a list of records. Names end with a dot.

    The first `queries_to_drop` queries get no answer. With `truncate`, only TCP gives answers, and
    an `rcode` replaces all of them. With `answers_first_query_late`, each dropped query after the
    first triggers the answer to the first.
    """

    def __init__(self):
        self.port = 0
        self.records = {}
        self.rcode = None
        self.truncate = False
        self.queries_to_drop = 0
        self.answers_first_query_late = False
        self.first_query = None
        self.was_asked = threading.Event()

    def answer(self, query):
        response = dns.message.make_response(query)
        (question,) = query.question
        name, kind = question.name.to_text(), dns.rdatatype.to_text(question.rdtype)
        if self.rcode is not None:
            response.set_rcode(self.rcode)
        elif records := self.records.get((name, kind)):
            response.answer.append(dns.rrset.from_text_list(name, 60, "IN", kind, records))
        elif all(known != name for known, _ in self.records):
            response.set_rcode(dns.rcode.NXDOMAIN)
        return response


@contextmanager
def running_dns_server():
    """Yield a `DnsServer` that listens on a free port of 127.0.0.1, over UDP and TCP."""
    server = DnsServer()

    class UdpHandler(BaseRequestHandler):
        def handle(self):
            data, sock = self.request
            server.was_asked.set()
            server.queries_to_drop -= 1
            if server.first_query is None:
                server.first_query = data, self.client_address
            elif server.answers_first_query_late:
                query, address = server.first_query
                sock.sendto(server.answer(dns.message.from_wire(query)).to_wire(), address)
            if server.queries_to_drop < 0:
                response = server.answer(dns.message.from_wire(data))
                if server.truncate:
                    response.answer.clear()
                    response.flags |= dns.flags.TC
                sock.sendto(response.to_wire(), self.client_address)

    class TcpHandler(BaseRequestHandler):
        def handle(self):
            query, _ = dns.query.receive_tcp(self.request)
            dns.query.send_tcp(self.request, server.answer(query))

    with ExitStack() as stack:
        while not server.port:
            port = stack.enter_context(serving(TCPServer(("127.0.0.1", 0), TcpHandler)))
            try:
                udp_server = UDPServer(("127.0.0.1", port), UdpHandler)
            except OSError:
                continue  # the UDP port with the same number is taken
            server.port = stack.enter_context(serving(udp_server))
        yield server
