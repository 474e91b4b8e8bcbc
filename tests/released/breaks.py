"""Reads breaks.yaml, which lists what the last release offered and the current one does not."""

from fnmatch import fnmatchcase

import yaml

from tests.released.make import HERE

BREAKS = yaml.safe_load((HERE / "breaks.yaml").read_text("utf-8")) or []
REWRITES = {old: new for entry in BREAKS for old, new in entry.get("rewrite", {}).items()}


def assert_only_listed_are_gone(kind, gone):
    """Assert that breaks.yaml lists exactly the names in `gone`, under `kind`."""
    patterns = [pattern for entry in BREAKS for pattern in entry.get("gone", {}).get(kind, ())]
    unlisted = [name for name in gone if not any(fnmatchcase(name, each) for each in patterns)]
    unused = [each for each in patterns if not any(fnmatchcase(name, each) for name in gone)]
    assert not unlisted, f"these {kind} are gone, but not in breaks.yaml: {sorted(unlisted)}"
    assert not unused, f"these {kind} are in breaks.yaml, but not gone: {unused}"


def apply_upgrade_steps(text):
    """Return a text of the last release, as a user would rewrite it after reading the changelog."""
    for old, new in REWRITES.items():
        text = text.replace(old, new)
    return text
