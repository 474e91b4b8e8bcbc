"""The format of stored scenarios, and the values with which earlier releases ran them.

A stored scenario, in a file or in a database, spells out its settings and has `stored_format`.
Releases up to 0.13.0 wrote no such key, and left out settings whose defaults have changed since.
This module writes those in, once, and marks the result as format 1.
"""

import json
import re
import sqlite3
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from priomon_core.alarm_checks import MEAN_METRICS

FORMAT_KEY = "stored_format"
EARLIER_FORMAT: Final = 1
HOP_ROUTES_FORMAT: Final = 2  # of 0.14.0
FORMAT: Final = 3

Settings = dict[str, Any]

# The former defaults of the sections that have a `kind`, wherever they occur.
FORMER_DEFAULTS: dict[str, Settings] = {
    "spike": {"exact": False},
    "churn": {"steady": False},
    "file": {"edge_attributes": False},
    "trace": {"whole_file": False},
}
# Copies that had all other settings left these out, while they had these values.
OMITTED = {"workload_seed": "auto", "alarm_every": "auto", "shared_state": "auto"}
OMITTED_BY_SECTION = {"detection": {"suspicion_unit": "period"}, "measure": {"follow": "auto"}}
OMITTED_IN_METRICS = {"lasting_error": "none", "jump": "none", "average": False}
OMITTED_BY_KIND: dict[str, Settings] = {
    "synthetic": {"every": "sample"},
    "trace": {"align": "time", "random_window": False, "separator": "auto", "join_files": True},
    "leave": {"removed": False},
    "file": {"vertex_attributes": False},
    "graph": {"vertex_attributes": False},
}
RELEASES_WITHOUT_ALARM_CHECKS = tuple(f"0.{minor}." for minor in range(8))
# A scenario's texts may not contain these characters. Earlier releases accepted them.
UNPRINTABLE = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\ufffe\uffff]")
AMOUNT = re.compile(r"(\d+(?:\.\d+)?)\s*(%?)(\s+of\s+(.+))?")
WRONG_SAVING = (
    "Before 0.14.0, an unfiltered baseline ignored its point's settings of the protocol, and kept "
    "the filters of single metrics, so the saving is not the filter's own. Run the sweep again."
)


def predates_merging(settings: Mapping[str, Any]) -> bool:
    """Return whether a scenario was stored before format 3.

    Its swept mappings replace the whole setting, and its `filter: weighted` covers all metrics.
    """
    return settings.get(FORMAT_KEY) in (EARLIER_FORMAT, HOP_ROUTES_FORMAT)


def convert_as_written(settings: Settings) -> None:
    """Convert a scenario that an earlier release stored with the keys that its author chose."""
    settings[FORMAT_KEY] = EARLIER_FORMAT
    if settings.setdefault("defaults", "simulator") == "agent":
        settings.setdefault("workload", {"kind": "synthetic"})
    if settings.get("sample_every", "period") != "period":
        _replace_auto(settings, "alarm_every", "none")
    _add_by_kind(settings, FORMER_DEFAULTS)
    for section in _walk_sections(settings):
        if section.get("kind") == "trace" and isinstance(section.get("columns"), dict):
            _spell_out_columns(section["columns"])
    _count_joins(settings)
    for section in (settings, *_walk_sections(settings.get("plots"))):
        texts = {key: text for key, text in section.items() if isinstance(text, str)}
        section |= {key: UNPRINTABLE.sub(" ", text) for key, text in texts.items()}


def convert_spelled_out(settings: Settings, is_sweep: bool = False) -> None:
    """Convert a scenario that an earlier release stored with nearly all of its settings."""
    metrics = settings.get("metrics", {})
    _add_missing(settings, OMITTED)
    for section, values in OMITTED_BY_SECTION.items():
        _add_missing(settings.get(section), values)
    for metric in metrics.values():
        _add_missing(metric, OMITTED_IN_METRICS)
    _add_by_kind(settings, OMITTED_BY_KIND)
    # The key itself was not stored. Now that all settings are there, it serves only as a label.
    is_like_agents = (
        settings.get("gossip", {}).get("sealed")
        and settings.get("workload", "none") != "none"
        and all(metrics.get(name, {}).get("average") for name in MEAN_METRICS)
    )
    settings.setdefault("defaults", "agent" if is_like_agents else "simulator")
    if not is_sweep and _names_users_class(settings):
        _replace_auto(settings, "shared_state", True)  # a single run did not seed the generators
    convert_as_written(settings)


def convert_parameters(connection: sqlite3.Connection) -> None:
    """Convert the settings of all runs and sweeps in a database. This is part of schema 16."""
    for table in ("run", "sweep"):
        rows = connection.execute(f"SELECT id, parameters, code_version FROM {table}").fetchall()
        for row, text, release in rows:
            settings = json.loads(text)
            if release.startswith(RELEASES_WITHOUT_ALARM_CHECKS):
                settings["alarm_every"] = "none"
            convert_spelled_out(settings, is_sweep=table == "sweep")
            update = f"UPDATE {table} SET parameters = ? WHERE id = ?"
            connection.execute(update, [json.dumps(settings), row])


def has_wrong_saving(
    release: str, paths: Iterable[str], baseline: Mapping[str, Any], has_filtered: bool
) -> bool:
    """Return whether `WRONG_SAVING` describes a baseline, in a sweep that varies `paths`."""
    if not re.match(r"0\.(\d|1[0-3])\.", release) or baseline.get("filter") != "none":
        return False
    lacking = [path for path in paths if path not in baseline and "filter" not in path]
    return has_filtered or bool(lacking and "gossip.strategy" not in baseline)


def _spell_out_columns(columns: Settings) -> None:
    """Turn off the detection of machines and of units, which naming any column used to do."""
    _add_missing(columns, {"node": "none"})
    for name in columns.keys() - {"node", "time"}:
        if not isinstance(columns[name], dict):
            columns[name] = {"columns": columns[name]}
        _add_missing(columns[name], {"scale": 1})


def _replace_auto(settings: Settings, key: str, value: Any) -> None:
    if settings.get(key, "auto") == "auto":
        settings[key] = value


def _add_missing(section: Any, values: Settings) -> None:
    if isinstance(section, dict):
        section |= {key: value for key, value in values.items() if key not in section}


def _add_by_kind(settings: Settings, values: dict[str, Settings]) -> None:
    for section in _walk_sections(settings):
        _add_missing(section, values.get(str(section.get("kind")), {}))


def _walk_sections(value: Any) -> Iterator[Settings]:
    """Yield every mapping, including those among the values of a sweep."""
    if isinstance(value, dict):
        yield value
        value = [inner for key, inner in value.items() if not key.endswith("parameters")]
    if isinstance(value, list):
        for inner in value:
            yield from _walk_sections(inner)


def _names_users_class(settings: Settings) -> bool:
    names = (
        str(section.get(key))
        for section in _walk_sections(settings)
        for key in ("strategy", "detector", "filter")
    )
    return any(":" in name and not name.startswith("priomon_sim.") for name in names)


def _count_joins(settings: Settings) -> None:
    """Rewrite the shares of joins, which referred to the nodes that earlier joins had left.

    A share becomes a count. If the number of nodes is unknown or may vary, it becomes the share of
    all of them that it amounted to.
    """
    sizes = {name: group.get("count") for name, group in settings.get("groups", {}).items()}
    sizes["all"] = settings.get("nodes") or sum(filter(None, sizes.values()))
    if re.search(r'"(nodes|groups\.[^"]*)"', json.dumps(settings.get("sweep"))):
        sizes = {}
    taken: dict[str, float] = {}  # by the nodes to draw from: a count, or else a share
    for fault in settings.get("faults", ()):
        if fault.get("kind") != "join":
            continue
        nodes = fault["nodes"]
        text = ", ".join(nodes) if isinstance(nodes, list) else str(nodes).strip()
        if not (match := AMOUNT.fullmatch(text)):
            if sizes:
                named = sum(sizes.get(name.strip(), 1) for name in text.split(","))
                taken["all"] = taken.get("all", 0) + named
            continue
        number, is_share, suffix = float(match[1]), match[2], match[3] or ""
        pool = match[4] or "all"
        size, before = sizes.get(pool), taken.get(pool, 0)
        if not is_share:
            amount = number if size else 0
        elif size:
            amount = round(number / 100 * (size - before))
        else:
            amount = number / 100 * (1 - before)
        if is_share and before:
            fault["nodes"] = f"{amount:.0f}{suffix}" if size else f"{amount:.4%}{suffix}"
        taken[pool] = before + amount
