"""Tests the event loop of the agents that emulate delays."""

import asyncio
import select
import socket

import pytest

from priomon_lab.experiment.precise_loop import create_precise_loop


@pytest.mark.linux
def test_timeout_reaches_the_kernel_without_being_rounded_up(monkeypatch):
    timeouts = []
    with asyncio.Runner(loop_factory=create_precise_loop) as runner:
        loop = runner.get_loop()
        loop.time = lambda: sum(timeouts)
        monkeypatch.setattr(select, "select", lambda *arguments: timeouts.append(arguments[3]))
        runner.run(asyncio.sleep(0.00025))
        monkeypatch.undo()
    assert timeouts == [0.00025]


def test_socket_ends_the_wait_for_a_timer():
    async def receive(loop, reader, writer):
        reader.setblocking(False)
        loop.call_later(0.001, writer.send, b"x")
        return await asyncio.wait_for(loop.sock_recv(reader, 1), 30)

    reader, writer = socket.socketpair()
    with reader, writer, asyncio.Runner(loop_factory=create_precise_loop) as runner:
        assert runner.run(receive(runner.get_loop(), reader, writer)) == b"x"
