"""Adds a path to an agent's HTTP API through which an orchestrator uses the agent in an experiment.

    PUT    /v1/experiment      begin an experiment; within one run a new assignment replaces the former one
    POST   /v1/experiment      read the trace from entry ?since=N on; earlier entries are dropped
    DELETE /v1/experiment      end it

An experiment ends by itself if the orchestrator is silent for longer than the assignment's
patience, so that no node stays cut off because another program died. In any case it ends at most
twice that patience after its duration.
"""

from __future__ import annotations

import asyncio
import json
from typing import TYPE_CHECKING, Any

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_lab.experiment.assignment import Assignment, read_assignment
from priomon_lab.experiment.participant import Participant, Sampler, replace_agent
from priomon_node.web.server import read_body

if TYPE_CHECKING:
    from priomon_node.run import Program

IDLE_TIMEOUT_SECONDS = 120.0  # seconds that an agent of a single experiment waits for it
MAX_BODY_BYTES = 16 << 20  # bytes; an hour of samples and more


class ExperimentApi:
    """Experiments of the agent that `program` runs. With `once`, the program ends after the first
    one, or if none comes.

    Such an agent belongs to the orchestrator that started it, which may make it import classes.
    """

    def __init__(self, program: Program, once: bool = False) -> None:
        self._program = program
        self._usual = program.agent
        self._once = once
        self._participant: Participant | None = None
        self._taken = 0  # entries of the trace that the orchestrator has
        self._silence: asyncio.TimerHandle | None = None
        self._latest = 0.0  # when the experiment ends in any case (loop time)
        self._unasked = (
            asyncio.get_running_loop().call_later(IDLE_TIMEOUT_SECONDS, program.stop.set)
            if once
            else None
        )

    @property
    def route(self) -> Route:
        """The route for the agent's HTTP API. Reading is a POST, because that needs a command
        token.
        """
        return Route("/v1/experiment", self._answer, methods=["PUT", "POST", "DELETE"])

    async def _answer(self, request: Request) -> Response:
        match request.method:
            case "PUT":
                return JSONResponse(self.start_experiment(await _document(request)), 201)
            case "POST":
                return JSONResponse(self.read_trace(_entry(request.query_params.get("since", "0"))))
            case _:
                return JSONResponse(self.end_experiment())

    def start_experiment(self, document: object) -> dict[str, Any]:
        """Begin an experiment.

        Raises `SettingError` for a wrong assignment, and a 409 during another experiment.
        """
        program = self._program
        assignment, present = read_assignment(document, may_import=self._once), self._participant
        if present is not None and present.assignment.run != assignment.run:
            raise HTTPException(
                409,
                (
                    f"the experiment {present.assignment.run!r} is going on here; "
                    "end it with DELETE, or wait"
                ),
            )
        if assignment.sealed != (program.seal is not None):
            have, wanted, remedy = (
                ("a key", "plain", "true") if program.seal else ("no key", "sealed", "false")
            )
            raise SettingError(
                f"this agent has {have}, and the assignment wants {wanted} datagrams; "
                f"set gossip.sealed: {remedy}"
            )
        measure = self._measuring(assignment)
        if present is not None:
            self._release(present)
        self._participant = Participant(assignment, program, measure)
        self._taken = 0
        program.log.info("experiment begins", run=assignment.run, name=assignment.name)
        if self._unasked is not None:
            self._unasked.cancel()
        self._latest = (
            asyncio.get_running_loop().time()
            + (assignment.duration + 2 * assignment.patience) / SECOND
        )
        self._listen()
        return {"run": assignment.run, "name": assignment.name}

    def read_trace(self, since: int) -> dict[str, Any]:
        """The trace from entry number `since` on; earlier ones are dropped, because the
        orchestrator has them.

        Raises `SettingError` if the trace has fewer entries, and a 409 without an experiment.
        """
        participant = self._running()
        if since > (written := self._taken + len(participant.trace)):
            raise SettingError(
                f"since: found {since}, but the trace of {participant.assignment.run!r} has "
                f"{written} entries"
            )
        self._listen()
        del participant.trace[: max(0, since - self._taken)]
        self._taken = max(self._taken, since)
        return {
            "run": participant.assignment.run,
            "first": self._taken,
            "entries": list(participant.trace),
        }

    def end_experiment(self) -> dict[str, Any]:
        """End the experiment; the usual agent takes over again. Raises a 409 if there is none."""
        participant = self._running()
        self._participant = None
        if self._silence is not None:
            self._silence.cancel()
        self._release(participant)
        self._program.log.info("experiment ends", run=participant.assignment.run)
        if self._once:
            self._program.stop.set()
        return {"run": participant.assignment.run}

    def _release(self, participant: Participant) -> None:
        """Let the usual agent take over again."""
        participant.close()
        replace_agent(self._program, self._usual, self._program.transport)

    def _measuring(self, assignment: Assignment) -> Sampler:
        """A function that samples the machine in the order of the assignment's metrics."""
        names = [metric.name for metric in self._usual.metrics]
        missing = [metric.name for metric in assignment.metrics if metric.name not in names]
        if missing and assignment.samples is None:
            raise SettingError(
                "the scenario names no workload, and this agent does not measure "
                f"{', '.join(missing)}; it has {names}"
            )
        columns = [
            names.index(metric.name) for metric in assignment.metrics if metric.name in names
        ]

        def measure(now: int) -> list[float]:
            values = self._program.samples(now)
            return [values[column] for column in columns]

        return measure

    def _running(self) -> Participant:
        if self._participant is None:
            raise HTTPException(409, "no experiment is going on here; begin one with PUT")
        return self._participant

    def _listen(self) -> None:
        """Restart the time limit for the orchestrator's next request."""
        if self._silence is not None:
            self._silence.cancel()
        loop = asyncio.get_running_loop()
        self._silence = loop.call_at(
            min(loop.time() + self._running().assignment.patience / SECOND, self._latest),
            self._give_up,
        )

    def _give_up(self) -> None:
        self._program.log.warning(
            "the orchestrator does not end its experiment", run=self._running().assignment.run
        )
        self.end_experiment()


def _entry(text: str) -> int:
    """The number of an entry in a request."""
    if not (text.isdecimal() and len(text) < 20):
        raise HTTPException(400, f"since: expected the number of an entry, found {text!r}")
    return int(text)


async def _document(request: Request) -> object:
    """The JSON body of a request."""
    try:
        return json.loads(await read_body(request, MAX_BODY_BYTES))
    except (ValueError, RecursionError):
        raise HTTPException(400, "expected a JSON document") from None
