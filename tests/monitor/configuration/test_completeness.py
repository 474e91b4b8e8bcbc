"""Fails when the cluster gets a kind of configuration, or a field, that an export would lose."""

import dataclasses
import json
import re
from pathlib import Path

import jsonschema
import pytest
import yaml

from priomon_monitor.configuration.section import list_sections
from priomon_monitor.settings.definitions import CLUSTER_SETTINGS
from priomon_node.settings.filters import AlertFilter

ROOT = Path(__file__).parents[3]
SCHEMA = json.loads((ROOT / "docs/reference/configuration.schema.json").read_text("utf-8"))
# The other sections parse their entries with the fields that they declare.
ACCEPTED_KEYS = {
    "settings": {"value"},
    "channels": {"address", "quiet_hours", *AlertFilter._fields},
    "required": {"container", "unit"},
}
# These attributes are state, which a cluster works out by itself.
STATE = {"receipts", "skip_until"}


@pytest.mark.parametrize("section", list_sections(), ids=lambda section: section.key)
def test_section_and_sample_have_every_key_that_the_feature_accepts(section, everything):
    if section.key in ACCEPTED_KEYS:
        assert set(section.fields) == ACCEPTED_KEYS[section.key]
    used = set()
    for entries in everything[section.key].values():
        for entry in entries if isinstance(entries, list) else [entries]:
            used |= set(entry) if isinstance(entry, dict) else {section.shorthand}
    assert used == set(section.fields)
    assert set(everything["settings"]) == set(CLUSTER_SETTINGS)


def defaults_in_use(item):
    """Yield (class, attribute, whether it has its default) for an item and the objects in it."""
    if dataclasses.is_dataclass(item):
        defaults = {field.name: field.default for field in dataclasses.fields(item)}
    else:
        fields = getattr(item, "_fields", ())
        defaults = {name: item._field_defaults.get(name, dataclasses.MISSING) for name in fields}
    for name, default in defaults.items():
        if name not in STATE:
            yield type(item).__name__, name, getattr(item, name) == default
            if name != "target":  # which is stored as one text
                yield from defaults_in_use(getattr(item, name))


def test_sample_sets_every_attribute_of_every_kind_of_item(cluster, everything):
    cluster.apply(everything)
    plan = cluster["n0"].configuration.plan()
    found = {
        usage
        for items in plan.current.values()
        for item in items.values()
        for usage in defaults_in_use(item)
    }
    assert {(kind, name) for kind, name, _ in found if (kind, name, False) not in found} == set()


def test_every_module_that_writes_configuration_is_known():
    writes = re.compile(r"config\.(put|write)\(|Encrypted(Table|Entries)\(\s*agent")
    folders = ("priomon_monitor", "priomon_node", "priomon_core/cluster", "priomon_core/alerting")
    sources = [path for folder in folders for path in (ROOT / folder).rglob("*.py")]
    found = {f"{p.parent.name}/{p.stem}" for p in sources if writes.search(p.read_text("utf-8"))}
    exported = {
        *("settings/definitions", "alerts/shared_store", "alerts/maintenance", "checks/catalog"),
        *("heartbeats/service", "cluster/requirements", "cluster/encrypted_table"),
        *("settings/store", "cluster/metric_settings"),
    }
    temporary = {"alerts/silences", "cluster/acceptances", "cluster/renames", "network/invitations"}
    bound_to_key = {"cluster/lock_outs"}  # a rebuilt cluster has no lock-out behind it
    assert found == exported | temporary | bound_to_key, (
        "add a section for the new kind of configuration"
    )


def test_exports_match_the_schema(cluster, everything):
    jsonschema.Draft7Validator.check_schema(SCHEMA)
    jsonschema.validate(cluster.export(), SCHEMA)
    cluster.apply(everything)
    jsonschema.validate(cluster.export(), SCHEMA)
    jsonschema.validate(cluster.call("GET", "/v1/configuration")[1]["configuration"], SCHEMA)


@pytest.mark.parametrize(
    ("text", "is_valid"),
    [
        ("channels: {a: {from_env: X}, b: {address: {from_file: x}, severity: critical}}", True),
        ("checks: {a: 'ping:x', b: {target: x, headers: {A: {from_env: X}}}}", True),
        ("checks: {a: {target: x, contains: 2026, headers: {X-Version: 2}}}", True),
        ("rules: {down: warning}", True),
        ("check: {}", False),
        ("settings: {title: x}", False),
        ("checks: {a: {target: x, evry: 1m}}", False),
        ("checks: {a: {target: x, contains: {from_env: X}}}", False),
        ("rules: {down: [{severity: loud}]}", False),
    ],
)
def test_schema_accepts_short_forms_and_rejects_mistakes(text, is_valid):
    assert jsonschema.Draft7Validator(SCHEMA).is_valid(yaml.safe_load(text)) == is_valid


@pytest.mark.parametrize("key", ["channels", "checks", "heartbeats", "silences", "required"])
def test_schema_and_apply_require_the_same_fields(cluster, sample, key):
    validator = jsonschema.Draft7Validator(SCHEMA)
    for name, entries in yaml.safe_load(sample.read_text("utf-8"))[key].items():
        for entry in entries if isinstance(entries, list) else [entries]:
            for omitted in entry:
                document = {key: {name: {k: v for k, v in entry.items() if k != omitted}}}
                body = {"configuration": document, "dry_run": True}
                status, response = cluster.call("POST", "/v1/configuration", body)
                assert validator.is_valid(document) == (status == 200), (omitted, response)
