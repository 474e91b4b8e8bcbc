"""Tries a check from the machines that would probe it, without saving it.

A trial and its results are short-lived entries of the lease store, which no disk, view or alert
ever sees:

    trial ID           the check's name and definition, encrypted
    tried ID MACHINE   that machine's outcome and its reason
"""

from __future__ import annotations

import asyncio
import json
import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress

from priomon_core.cluster.assignment import Candidate
from priomon_core.cluster.verdict import Ballot, Verdict, collect_ballots, decide
from priomon_core.cluster.votes import MAX_REASON_BYTES, Outcome, Vote
from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.shared.status import clean_text
from priomon_monitor.checks.candidates import Shortlists, is_running
from priomon_monitor.checks.connectivity import Probe
from priomon_monitor.checks.definitions import CheckDefinition, parse_definition
from priomon_monitor.checks.voter import Voter
from priomon_node.agent import Agent
from priomon_node.cluster.machines import Machine
from priomon_node.network.keys import Keyring

TRIAL, RESULT = "trial ", "tried "
# How long to wait beyond a check's timeout, for its definition and the results to travel.
RESULT_WAIT_SECONDS = 15.0
RESULT_POLL_SECONDS = 0.2


class Trials:
    """This agent's part in trials. `machines` returns the members, and `probe` probes once."""

    def __init__(
        self,
        agent: Agent,
        keyring: Callable[[], Keyring | None],
        machines: Callable[[], Mapping[str, Machine]],
        probe: Probe,
    ) -> None:
        self._agent = agent
        self._store = agent.node.stores.leases
        self._keyring = keyring
        self._machines = machines
        self._probe = probe
        self._probes: dict[str, asyncio.Task[None]] = {}  # by the key of the trial

    async def try_out(self, check: CheckDefinition) -> Verdict:
        """Return a check's results, once it has passed on one machine or all have answered."""
        agent, keyring = self._agent, self._keyring()
        assert keyring is not None  # a check cannot be prepared without one
        key, seconds = TRIAL + secrets.token_hex(4), check.timeout_seconds + RESULT_WAIT_SECONDS
        text = keyring.encrypt(json.dumps([check.name, check.to_fields()], ensure_ascii=False), key)
        self._store.put_long(key, text, agent.now_ns(), round(seconds * SECOND))
        agent.flush()
        self.poll()
        candidates = self._find_candidates(check)
        ballots = self._read_ballots(key, check, candidates)
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while _is_undecided(ballots):
                    await asyncio.sleep(RESULT_POLL_SECONDS)
                    ballots = self._read_ballots(key, check, candidates)
        self._store.remove_long(key, agent.now_ns())
        agent.flush()
        return Verdict(decide(ballots), tuple(ballots))

    def poll(self) -> None:
        """Start the probes that trials ask of this machine. Call this once a second."""
        trials = dict(self._read_trials())
        for key in self._probes.keys() - trials.keys():
            self._probes.pop(key).cancel()
        for key in trials.keys() - self._probes.keys():
            ballots = self._read_ballots(key, trials[key], self._find_candidates(trials[key]))
            if any(ballot.machine == self._agent.identity.name for ballot in ballots):
                self._probes[key] = asyncio.create_task(self._answer(key, trials[key]))

    def _read_trials(self) -> Iterator[tuple[str, CheckDefinition]]:
        for key, entry in self._store.find_long(TRIAL, self._agent.now_ns()).items():
            if entry is not None and (keyring := self._keyring()) is not None:
                with suppress(PriomonError, ValueError):  # the requester lists no result for it
                    name, fields = json.loads(keyring.decrypt(entry.text, key))
                    yield key, parse_definition(fields, name)

    def _find_candidates(self, check: CheckDefinition) -> list[Candidate]:
        running = {name: each for name, each in self._machines().items() if is_running(each)}
        shortlists = Shortlists(self._agent)
        shortlists.update({check.name: check}, running, sees_majority=True)
        return shortlists.by_check.get(check.name, [])

    def _read_ballots(
        self, key: str, check: CheckDefinition, candidates: list[Candidate]
    ) -> list[Ballot]:
        def read_vote(machine: str) -> Vote | None:
            entry = self._store.get(_result_key(key, machine), self._agent.now_ns())
            outcome, _, reason = ("" if entry is None else entry.text).partition(" ")
            return Vote(Outcome(outcome), reason) if outcome in tuple(Outcome) else None

        return collect_ballots(candidates, check.probes, read_vote)

    async def _answer(self, key: str, check: CheckDefinition) -> None:
        agent, voter = self._agent, Voter(check)
        voter.record(await self._probe(check), None, 1, agent.unix_time())
        assert voter.vote is not None
        text = f"{voter.vote.outcome} {clean_text(voter.vote.reason, MAX_REASON_BYTES)}"
        lifetime = round((check.timeout_seconds + RESULT_WAIT_SECONDS) * SECOND)
        self._store.put({_result_key(key, agent.identity.name): text}, agent.now_ns(), lifetime)
        agent.flush()


def _result_key(trial: str, machine: str) -> str:
    return f"{RESULT}{trial.removeprefix(TRIAL)} {machine}"


def _is_undecided(ballots: list[Ballot]) -> bool:
    outcomes = {ballot.outcome for ballot in ballots}
    return None in outcomes and Outcome.PASSING not in outcomes
