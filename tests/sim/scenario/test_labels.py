"""Texts that end up in tables and plots cannot control a terminal or break an SVG."""

import pytest
from pydantic import ValidationError

from priomon_core.errors import PriomonError
from priomon_sim.scenario.model import Scenario

TEXT = "red\x1b[31m"


@pytest.mark.parametrize(
    "settings", [{"description": TEXT}, {"sweep": {"grid": {"description": ["plain", TEXT]}}}]
)
def test_control_character_is_refused(settings):
    with pytest.raises((PriomonError, ValidationError), match="unprintable character"):
        Scenario.model_validate({"nodes": 3} | settings)
