"""Plans the quorum reads of a live run, and turns their trace entries into results."""

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from priomon_core.config import SECOND
from priomon_lab.experiment.assignment import PlannedReads
from priomon_results.measure.queries import Query
from priomon_sim.engine.generations import Generations
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.engine.queries import QueryDraws, measure_staleness
from priomon_sim.faults.actions import PauseNode, ResumeNode, StartNode, StopNode
from priomon_sim.network.identities import node_identities
from priomon_sim.runner.building.replicas import ClusterPlan
from priomon_sim.scenario.document import Scenario

MAX_READS = 200_000  # they fit into one assignment, even if a single node makes them all


def has_too_many_reads(scenario: Scenario) -> bool:
    """Return whether a scenario asks for more reads than agents can be assigned."""
    if (settings := scenario.queries) is None:
        return False
    return settings.rate * (scenario.duration - settings.after) / SECOND > MAX_READS


def plan_reads(scenario: Scenario, plan: ClusterPlan) -> dict[int, PlannedReads]:
    """Return the reads that the simulation of a scenario starts, by the reading node."""
    if (settings := scenario.queries) is None or has_too_many_reads(scenario):
        return {}
    draws = QueryDraws(settings, plan.names, scenario.effective_workload_seed)
    identities = node_identities(scenario.nodes)
    running = [node not in plan.timeline.joins for node in range(scenario.nodes)]
    awake = list(running)
    actions = deque(plan.timeline.actions)
    starts = defaultdict(list)
    now = settings.after
    while (now := now + draws.draw_gap()) <= scenario.duration - settings.deadline:
        while actions and actions[0][0] <= now:
            match action := actions.popleft()[1]:
                case StartNode(node) | StopNode(node):
                    running[node] = awake[node] = isinstance(action, StartNode)
                case ResumeNode(node) | PauseNode(node):
                    awake[node] = running[node] and isinstance(action, ResumeNode)
        if pair := draws.draw_nodes(awake, running):
            reader, target = pair
            starts[reader].append((now, identities[target].name))
    return {
        reader: PlannedReads(settings.level, settings.deadline, tuple(own))
        for reader, own in starts.items()
    }


def parse_reads(
    entries: Iterable[tuple[int, Sequence[Any]]], generations: Generations, log: PublicationLog
) -> Iterator[Query]:
    """Yield the result of each "read" entry, which comes with its node."""
    nodes = {name: node for node, name in enumerate(generations.identity_names)}
    for reader, (at, name, level, outcome) in entries:
        if outcome is None:
            yield Query(at, reader, nodes[name], level, False, False, None, 0, None, None)
            continue
        ended, is_met, messages, key, version = outcome
        slot = log.find(key)
        assert slot is not None, "every known key has a slot"
        # A killed agent has not reported its last updates.
        staleness = measure_staleness(log, slot, min(version, int(log.newest[slot])), ended)
        yield Query(
            at, reader, nodes[name], level, is_met, not is_met, ended - at, messages, *staleness
        )
