"""Runs a recorder in an agent for each request that includes its machine.

If the command is killed, a recorder still stops on time, and counts towards the limit of recordings
until it expires.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from priomon_core.helpers.formatting import format_duration
from priomon_monitor.recording.requests import RecordingRequest, Requests
from priomon_node.runtime.logs import Log
from priomon_node.settings.agent import AgentSettings

if TYPE_CHECKING:
    from priomon_core.state.identity import Address
    from priomon_monitor.recording.recorder import Recorder
    from priomon_node.agent import Agent


class Recordings:
    """Keeps `recorders`, by the ID of the recording, in line with `requests`."""

    def __init__(
        self,
        agent: Agent,
        settings: AgentSettings,
        get_http: Callable[[], Address | None],
        log: Log,
    ) -> None:
        self._agent = agent
        self._settings = settings
        self._get_http = get_http
        self._log = log
        self.requests = Requests(agent)
        self.recorders: dict[str, Recorder] = {}

    async def stop(self) -> None:
        """Stop all recorders."""
        for recorder in self.recorders.values():
            recorder.stop()

    def follow_requests(self) -> None:
        """Start the recorders of new requests, and drop those of withdrawn or expired ones."""
        requests = self.requests.read()
        for recording_id in self.recorders.keys() - requests.keys():
            self.recorders.pop(recording_id).stop()
        for recording_id in requests.keys() - self.recorders.keys():
            if requests[recording_id].includes(self._agent.identity.name):
                self._start_recorder(recording_id, requests[recording_id])

    def _start_recorder(self, recording_id: str, request: RecordingRequest) -> None:
        from priomon_monitor.recording.recorder import Recorder  # most agents never record

        http = self._get_http()
        if http is None:  # nobody could fetch the recording
            return
        if http.port != request.http_port:
            self.requests.publish_port(recording_id, request, http.port)
        self.recorders[recording_id] = Recorder(self._agent, self._settings, request)
        self._log.info("recording for an export", duration=format_duration(request.seconds))
