"""The channel that reaches further services through the optional library Apprise."""

from __future__ import annotations

from logging import WARNING
from typing import TYPE_CHECKING, Any

from priomon_monitor.alerts.delivery.answer import Answer
from priomon_monitor.alerts.delivery.providers import ProviderError
from priomon_monitor.alerts.delivery.webhooks import message_urgency, text_below_title
from priomon_node.platform import tcp

if TYPE_CHECKING:
    from priomon_monitor.alerts.delivery.channel import Message

APPRISE_TYPES = {"critical": "failure", "warning": "warning", "resolved": "success"}


def apprise(target: str, message: Message) -> Answer:
    """Send a message to the Apprise URLs in `target`. Raises `OSError` if none accepts it."""
    try:
        from apprise import Apprise, LogCapture
        from urllib3.util import connection
    except ImportError:
        advice = "upgrade PrioMon with './deploy/agent[apprise]' in place of ./deploy/agent"
        raise ProviderError(f"Apprise is not installed; {advice}") from None
    connection.create_connection = tcp.create_connection  # type: ignore[assignment]
    services = Apprise()
    with LogCapture(level=WARNING, fmt="%(message)s") as log:  # type: ignore[no-untyped-call]
        is_supported = services.add(target)
        results = [_notify(service, message) for service in services] if is_supported else []
        reason = log.getvalue().strip().replace(target, "URL")
    if not any(results):
        summary = "Apprise could not send" if results else "Apprise does not support this URL"
        raise ProviderError(reason or summary, summary=summary, is_refused=None)
    if not all(results):
        warning = f"Apprise reached only {sum(results)} of {len(results)} services"
        return Answer(f"{warning}: {reason}", warning, warning)
    return Answer("sent through Apprise", "sent through Apprise")


def _notify(service: Any, message: Message) -> bool:
    from apprise import Apprise

    title = message["title"]
    # Some services put the title into the body.
    text = text_below_title(message, service.body_maxlen - len(title.encode()))
    kind = APPRISE_TYPES[message_urgency(message)]
    return bool(Apprise(service).notify(text, title, kind, body_format="text"))
