"""Assigns the nodes to the bandwidth groups (`network.groups`) and the regions of a network."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache

import numpy as np
from numpy.typing import NDArray

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import parse_targets
from priomon_sim.inputs.latency_matrix import LatencyMatrix, region_key
from priomon_sim.network.conditions import LinkModel, Loss, RegionMap
from priomon_sim.network.latency import with_jitter
from priomon_sim.scenario.errors import Idle, unknown_name_message
from priomon_sim.scenario.model import Scenario

UNASSIGNED = -1
GROUP_STREAM, REGION_STREAM = 2, 3  # keep these random numbers apart from those of the graph


def plan_groups(
    scenario: Scenario, names: Sequence[str], default: LinkModel, notes: list[Idle | str]
) -> dict[int, LinkModel]:
    """Return the uplink (`node`) and downlink (`~node`) of each node in `network.groups`."""
    groups = scenario.network.groups
    if not groups:
        return {}
    selectors = {
        f"network.groups[{number}].nodes": group.nodes for number, group in enumerate(groups)
    }
    assigned = _assign_nodes(
        selectors, names, np.random.default_rng([scenario.seed, GROUP_STREAM]), notes
    )
    lines: dict[int, LinkModel] = {}
    for number, group in enumerate(groups):
        nodes = np.flatnonzero(assigned == number)
        for ids, rate in ((nodes, group.upload or group.bandwidth), (~nodes, group.bandwidth)):
            model = replace(default, bandwidth=None if rate is None else round(rate * 8))
            lines |= dict.fromkeys(ids.tolist(), model)
    return lines


def plan_regions(
    scenario: Scenario, names: Sequence[str], default: LinkModel, notes: list[Idle | str]
) -> RegionMap | None:
    """Return the regions of `network.regions`, if it is set. Raises `PriomonError`."""
    settings = scenario.network.regions
    if settings is None:
        return None
    matrix = LatencyMatrix(scenario.locate(settings.file), settings.unit)
    notes += matrix.notes
    regions = matrix.regions
    listed = [_find_region(name, regions, "nodes") for name in settings.nodes]

    selectors = {f"network.regions.nodes.{name}": nodes for name, nodes in settings.nodes.items()}
    assigned = _assign_nodes(
        selectors, names, np.random.default_rng([scenario.seed, REGION_STREAM]), notes
    )
    unlisted = np.setdiff1d(np.arange(len(regions)), listed)
    of_node = np.array([*listed, UNASSIGNED], np.int32)[assigned]
    others = np.flatnonzero(assigned == UNASSIGNED)
    if len(others) and not len(unlisted):
        raise SettingError(
            f"network.regions.nodes: {len(others):,} of the nodes are in no region; "
            "omit one region, which then gets them"
        )
    of_node[others] = np.resize(unlisted, len(others))

    ns_per_unit = 500_000 if settings.round_trip else 1_000_000

    @cache  # many pairs have the same latency
    def create_model(latency: float) -> LinkModel:
        if math.isnan(latency):
            return default
        return replace(default, latency=with_jitter(round(latency * ns_per_unit), settings.jitter))

    inhabited, indexes = np.unique(of_node, return_inverse=True)
    models = [list(map(create_model, row.tolist())) for row in matrix.between(inhabited.tolist())]
    rows = {region: row for row, region in enumerate(inhabited.tolist())}
    for (source, target), share in _resolve_losses(settings.loss, regions).items():
        if source in rows and target in rows:
            row, column = rows[source], rows[target]
            models[row][column] = replace(models[row][column], loss=Loss(share))
    return RegionMap(indexes.tolist(), models, settings.jitter)


def _find_region(name: str, regions: Sequence[str], setting: str) -> int:
    if region_key(name) not in regions:
        problem = unknown_name_message("region", name, regions)
        raise SettingError(f"network.regions.{setting}: {problem}")
    return regions.index(region_key(name))


def _resolve_losses(
    losses: Mapping[str, Mapping[str, float]], regions: Sequence[str]
) -> dict[tuple[int, int], float]:
    """Return the loss for each direction that `network.regions.loss` covers."""
    given = {
        (_find_region(source, regions, "loss"), _find_region(target, regions, "loss")): share
        for source, targets in losses.items()
        for target, share in targets.items()
    }
    return {(target, source): share for (source, target), share in given.items()} | given


def _assign_nodes(
    selectors: Mapping[str, str | int],
    names: Sequence[str],
    random: np.random.Generator,
    notes: list[Idle | str],
) -> NDArray[np.int32]:
    """Return, for each node, the number of the first selector that takes it, or `UNASSIGNED`.

    The keys of `selectors` are the names of their settings, for `notes` and a `SettingError`.
    """
    assigned = np.full(len(names), UNASSIGNED, np.int32)
    remainder = 0.0  # carried over, so that shares that add up to 100% take every node
    for number, (setting, selector) in enumerate(selectors.items()):
        targets = parse_targets(str(selector))
        try:
            matching = np.array([] if targets.down else targets.match(names), np.intp)
        except SettingError as error:
            raise SettingError(f"{setting}: {error}") from None
        free = matching[assigned[matching] == UNASSIGNED]
        wanted = len(free) if targets.count is None else targets.count
        if targets.share is not None:
            exact = targets.share * len(matching) + remainder
            wanted = round(exact)
            remainder = exact - wanted
        if wanted > len(free):
            raise SettingError(
                f"{setting}: cannot pick {wanted:,} nodes, because only {len(free):,} are left"
            )
        if not wanted and targets.share and len(matching):
            notes.append(
                Idle(setting, f"has no node, because {selector} of {len(matching):,} is too few")
            )
        elif not wanted and 0 not in (targets.count, targets.share):
            raise SettingError(f"{setting}: {selector} selects none of the remaining nodes")
        assigned[random.choice(free, wanted, replace=False)] = number
    return assigned
