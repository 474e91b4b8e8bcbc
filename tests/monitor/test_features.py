"""The declarations of the features, whose paths mypy cannot check."""

import re
from importlib import import_module
from pkgutil import iter_modules

import priomon_monitor
from priomon_node.features import installed_features, load


def declared_features():
    names = [each.name for each in iter_modules(priomon_monitor.__path__, "priomon_monitor.")]
    found = {name: vars(import_module(name)).get("FEATURE") for name in names}
    return {name: feature for name, feature in found.items() if feature}


def test_every_declared_feature_is_installed():
    assert set(declared_features().values()) == set(installed_features())


def test_parts_of_a_feature_exist_and_are_in_its_own_folder():
    for package, feature in declared_features().items():
        paths = re.findall(r"'([\w.]+:\w+)'", repr(feature))
        assert paths or feature.serves_page
        for path in paths:
            assert path.startswith(f"{package}.")
            assert callable(load(path))
