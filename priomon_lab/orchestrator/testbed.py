"""Inspects the agents before their first run: their code, their addresses and their network."""

from collections.abc import Sequence
from dataclasses import dataclass

from priomon_core.helpers.formatting import format_names
from priomon_lab.orchestrator.agents import LogLine, Member, Roster, check_code
from priomon_lab.orchestrator.survey import BRIEF_SECONDS, FULL_SECONDS, Survey
from priomon_sim.scenario.document import Scenario


@dataclass(frozen=True, slots=True)
class Testbed:
    """The findings on the agents before a run. `network` is set if they use their real network."""

    notes: Sequence[str] = ()
    network: Survey | None = None
    uses_announced: bool = False

    def choose_addresses(self, members: Sequence[Member]) -> Sequence[Member]:
        """Return the members with the gossip addresses that reached the most peers."""
        return _with_announced_addresses(members) if self.uses_announced else members


def inspect_testbed(
    scenario: Scenario, members: Sequence[Member], real: bool, log: LogLine
) -> Testbed:
    """Check the agents' code, and measure their network. Raises `PriomonError`."""
    notes: list[str] = []

    def warn(*warnings: str) -> None:
        notes.extend(warnings)
        for warning in warnings:
            log(f"warning: {warning}")

    if isinstance(members, Roster):
        warn(*(f"the run goes ahead without {host}" for host in members.absent))
    warn(*check_code(members, must_match=real))
    if not members or any(member.is_local or not member.greeting for member in members):
        return Testbed(notes)

    names, seconds = scenario.node_names(), FULL_SECONDS if real else BRIEF_SECONDS
    if real:
        log(f"measuring the network for {seconds} s")
    survey, uses_announced = Survey(members, names, seconds), False
    announced = _with_announced_addresses(members)
    if survey.count_unreached() and announced != list(members):
        log("some agents cannot reach each other; trying the addresses that they announce")
        second = Survey(announced, names, seconds)
        if second.count_unreached() < survey.count_unreached():
            survey, uses_announced = second, True
            addresses = format_names([str(member.gossip) for member in announced])
            warn(
                f"the agents gossip at the addresses that they announce ({addresses}), "
                "which connect more pairs than those in --agents"
            )
    if not real:
        warn(*survey.list_warnings(scenario))
        return Testbed(notes, None, uses_announced)
    survey.check_connected()
    log(f"the network has {survey.describe()}")
    warn(*survey.list_gaps())
    return Testbed([*notes, *survey.list_notes()], survey, uses_announced)


def _with_announced_addresses(members: Sequence[Member]) -> list[Member]:
    """Move each member to its announced address, unless another announces the same one.

    At such an address, an agent would answer its own probes.
    """
    announced = [member.announced for member in members]
    return [
        member._replace(gossip=address) if address and announced.count(address) == 1 else member
        for member, address in zip(members, announced, strict=True)
    ]
