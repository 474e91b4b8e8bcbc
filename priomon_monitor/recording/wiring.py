"""Runs the recordings in an agent."""

from priomon_monitor.recording.service import Recordings
from priomon_node.run import Program


def start_recording(program: Program) -> Recordings:
    """Record this machine whenever an admin asks for it."""
    recordings = Recordings(program.agent, program.settings, lambda: program.http, program.log)
    program.lifecycle.periodic_checks["recordings"] = recordings.follow_requests
    program.lifecycle.before_leaving.append(recordings.stop)
    return recordings
