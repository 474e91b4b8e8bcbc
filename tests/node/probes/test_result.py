"""Tests for the warning about certificates that expire."""

import pytest

from priomon_node.probes.result import Certificate

DAY = 86_400


@pytest.mark.parametrize(("lifetime", "warning"), [(6, 1), (90, 15), (3650, 21)])
def test_certificate_expiry_warning_period_depends_on_the_certificate_lifetime(lifetime, warning):
    certificate = Certificate("shop.test", 0, lifetime * DAY)
    begins = (lifetime - warning) * DAY
    assert not certificate.expires_soon(begins - 1)
    assert certificate.expires_soon(begins + 1)
