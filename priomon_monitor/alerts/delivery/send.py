"""Sends one message through one channel. The agent runs this module as a subprocess.

The first line of standard input is the JSON request {place, target, message}, where `place` is the
channel's function as MODULE:FUNCTION. The agent closes standard input if the message stops being
true. The output is {answer, summary, warning} (see `Answer`), or {error, summary, seconds,
is_outdated, is_silent, is_refused} (see `ChannelError`).

An agent that was started before an upgrade runs the upgraded version of this file. The module's
name, the names of the channel functions and both formats must therefore stay compatible.
"""

from __future__ import annotations

import json
import socket
import sys
from contextlib import redirect_stdout
from typing import TYPE_CHECKING, Any

from priomon_core.alerting.incidents import CUT_OFF
from priomon_core.config import PluginKind
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery import providers
from priomon_monitor.alerts.delivery.answer import Answer
from priomon_node.platform import tcp

if TYPE_CHECKING:
    from priomon_monitor.alerts.delivery.channel import Message

RECONNECT_SECONDS = 2.0  # the time that a cut-off agent needs to notice that its network is back


def watch_for_abort(message: Message) -> None:
    """Make the channel abort if the agent closes standard input before `message` is transmitted."""
    is_cut_off = any(
        part["rule"] == CUT_OFF and part["state"] == "firing" for part in message["alerts"]
    )
    # If a cut-off machine can connect, its network may be back. Give the agent time to notice.
    providers.abort_wait_seconds = RECONNECT_SECONDS if is_cut_off else 0.0


def call_channel(place: str, target: str, message: Message) -> dict[str, Any]:
    """Call the channel function `place`, and return the outcome in the output format."""
    try:
        with redirect_stdout(sys.stderr):  # a channel's own output must not corrupt the result
            answer = Answer.of(PluginKind("", {}).load(place)(target, message))
    except Exception as raised:  # a custom channel can raise anything
        error = raised if isinstance(raised, ChannelError) else _convert_exception(raised)
        return {"error": str(error), **vars(error)}
    return {"answer": answer, **vars(answer)}


def _convert_exception(error: Exception) -> ChannelError:
    kind = type(error).__name__
    is_refused = True if isinstance(error, UnicodeError) else None
    summary = f"the channel raised {kind}"
    return ChannelError(str(error) or kind, summary=summary, is_refused=is_refused)


def main() -> None:
    """Read a request from standard input, send its message, and print the result."""
    # This process only sends, so every channel can connect as the test of the connection does,
    # whether it uses urllib, smtplib or a custom channel's library.
    socket.create_connection = tcp.create_connection  # type: ignore[assignment]
    request = json.loads(sys.stdin.buffer.readline())
    watch_for_abort(request["message"])
    print(json.dumps(call_channel(request["place"], request["target"], request["message"])))
