"""Runs a recorder in an agent for each request that includes its machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from priomon_core.formatting import format_duration
from priomon_monitor.recording.requests import RecordingRequest, Requests
from priomon_node.run import Program
from priomon_node.wiring import PeriodicChecks, Wiring

if TYPE_CHECKING:
    from priomon_monitor.recording.recorder import Recorder


class RecordingWiring(Wiring[Program]):
    """Keeps `recorders`, by the ID of the recording, in line with `requests`."""

    async def start(self) -> None:
        self.requests = Requests(self.program.agent)
        self.recorders: dict[str, Recorder] = {}

    def periodic_checks(self) -> PeriodicChecks:
        return {"recordings": self.follow_requests}

    async def finish(self) -> None:
        for recorder in self.recorders.values():
            recorder.stop()

    def follow_requests(self) -> None:
        """Start the recorders of new requests, and drop those of withdrawn or expired ones."""
        requests = self.requests.read()
        for recording_id in self.recorders.keys() - requests.keys():
            self.recorders.pop(recording_id).stop()
        for recording_id in requests.keys() - self.recorders.keys():
            if requests[recording_id].includes(self.program.agent.identity.name):
                self._start_recorder(recording_id, requests[recording_id])

    def _start_recorder(self, recording_id: str, request: RecordingRequest) -> None:
        from priomon_monitor.recording.recorder import Recorder  # most agents never record

        program = self.program
        if program.http is None:  # nobody could fetch the recording
            return
        if program.http.port != request.http_port:
            self.requests.publish_port(recording_id, request, program.http.port)
        self.recorders[recording_id] = Recorder(program.agent, program.settings, request)
        program.log.info("recording for an export", duration=format_duration(request.seconds))
