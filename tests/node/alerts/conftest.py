"""Fixtures for the tests of alerting."""

import pytest

from tests.support.webhook_server import WebhookServer, serving


@pytest.fixture
def hook():
    """Return a running `WebhookServer`."""
    server = WebhookServer()
    with serving(server):
        yield server
