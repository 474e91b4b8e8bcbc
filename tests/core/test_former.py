"""Programs that import modules by their former paths."""

from __future__ import annotations

from importlib import import_module

import pytest

from priomon_core import MODULES


@pytest.mark.parametrize("path", MODULES)
def test_a_former_path_leads_to_the_module_of_today(path: str) -> None:
    assert import_module(path) is import_module(MODULES[path])


def test_names_are_imported_from_a_former_path() -> None:
    from priomon_core.knowledge.replica import Replica  # type: ignore[import-not-found]

    from priomon_core.replica import Replica as Today

    assert Replica is Today
