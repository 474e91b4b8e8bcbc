"""Manages the cluster's heartbeats on one agent, and accepts their pings."""

from __future__ import annotations

import secrets
import shlex
from collections.abc import Callable, Mapping
from contextlib import suppress
from hmac import compare_digest
from typing import Any

from priomon_core.alerting.freshness import Freshness
from priomon_core.config import SECOND
from priomon_core.errors import FieldError, PriomonError, SettingError
from priomon_core.state.identity import origin_key
from priomon_monitor.checks.views import CheckView, check_view
from priomon_monitor.configuration.names import suggest_or
from priomon_monitor.heartbeats.definitions import KIND, Heartbeat, hash_token, parse_heartbeat
from priomon_monitor.heartbeats.output import OutputStore, clean_output
from priomon_monitor.heartbeats.pings import PingDetails, PingLog, Pings, run_limit
from priomon_monitor.heartbeats.runs import ANONYMOUS, Run, client_run_id
from priomon_monitor.heartbeats.schedule import typical_interval
from priomon_monitor.heartbeats.status import JobStatus, describe_failure, job_status
from priomon_node.agent import Agent
from priomon_node.cluster.encrypted_table import EncryptedTable
from priomon_node.network.keys import Keyring
from priomon_node.runtime.redaction import HIDDEN

# Every ping is written to all disks of the cluster, so an agent limits them for each heartbeat.
PING_BURST = 20
PING_INTERVAL_SECONDS = 3  # after a burst
# A heartbeat that has had no entry in the ping store for this long has lost them.
LOST_PINGS_NS = 180 * SECOND
POLL_INTERVAL_NS = 10 * SECOND  # for finding such heartbeats
NO_DETAILS = PingDetails()


class UnknownHeartbeatError(SettingError):
    """There is no heartbeat with the given name."""


class TooManyPingsError(PriomonError):
    """A heartbeat has exceeded its rate limit."""


class HeartbeatService:
    """The heartbeats of the cluster.

    `keyring` returns the cluster's keys, or None. `freshness` says whether this agent's data is
    current. A change spreads at once, but the caller has to save it to disk.
    """

    def __init__(
        self, agent: Agent, keyring: Callable[[], Keyring | None], freshness: Freshness
    ) -> None:
        self._agent = agent
        self._freshness = freshness
        self._table = EncryptedTable(agent, keyring, KIND, Heartbeat.from_stored)
        self.entries = self._table.entries
        self._log = PingLog(agent.node.stores.pings)
        self.outputs = OutputStore()
        self._bucket_full_at: dict[str, int] = {}  # for the rate limit (ns), by id
        self._without_pings_since: dict[str, int] = {}  # ns, by id
        self._poll_at = 0

    # Definitions

    @property
    def heartbeats(self) -> Mapping[str, Heartbeat]:
        """The heartbeats, sorted by name."""
        return self._table.read()

    def sees_majority(self) -> bool:
        """Return whether this agent can reach most machines."""
        return self._freshness.isolated_since is None

    def is_in_sync(self) -> bool:
        """Return whether this agent has had the chance to receive all heartbeats."""
        return self._freshness.is_in_sync(self._agent.now_ns())

    @property
    def revision(self) -> object:
        """A value that changes whenever a heartbeat or a ping does."""
        return self.heartbeats, self._agent.node.stores.pings.changes

    def is_stored(self, name: str) -> bool:
        """Return whether a heartbeat exists, even if this agent cannot read it."""
        return self._table.has_record(name)

    def get(self, name: str) -> Heartbeat:
        """Return the heartbeat with this name. Raises `UnknownHeartbeatError`."""
        if name in self.heartbeats:
            return self.heartbeats[name]
        advice = suggest_or(name, self.heartbeats, "`priomon heartbeat list` shows all heartbeats")
        raise UnknownHeartbeatError(f"there is no heartbeat named {name!r}; {advice}")

    def find_by_token(self, token: str) -> Heartbeat | None:
        """Return the heartbeat that has this token, or None."""
        encoded = token.lower().encode(errors="replace")
        for heartbeat in self.heartbeats.values():
            if compare_digest(heartbeat.token.encode(), encoded):
                return heartbeat
        return None

    def find_by_url(self, token: str) -> Heartbeat | None:
        """Like `find_by_token`, but also accept the token of a simultaneous addition."""
        if heartbeat := self.find_by_token(token):
            return heartbeat
        now = self._agent.now_ns()
        name = self._log.find_first_name(hash_token(token), now)
        heartbeat = self.heartbeats.get(name)
        # Once the token has been replaced on purpose, no other one counts.
        return heartbeat if heartbeat and self._log.find_first_name(heartbeat.id, now) else None

    def prepare(self, name: str, fields: Mapping[str, Any], unix_now: float) -> Heartbeat:
        """Return a heartbeat for `store`, with its token unless given one. Raises `SettingError`.

        Wait for `is_in_sync` first. If this agent has not received an existing heartbeat yet, the
        new one replaces its settings.
        """
        stored, token = self.heartbeats.get(name), fields.get("token")
        if stored is None and self.is_stored(name):
            raise SettingError(
                f"the heartbeat {name} exists, but this agent has not received all of it "
                "or cannot decrypt it; try again or use another agent, or run "
                f"`priomon heartbeat remove {shlex.quote(name)}` first to get a new URL"
            )
        if stored is not None and token in (None, HIDDEN):
            token = stored.token
        elif token == HIDDEN:
            raise FieldError(
                "token",
                f"{HIDDEN} stands for a stored token, but the cluster has no such heartbeat; "
                "write the token in its place, or delete the line to get a new ping URL",
            )
        heartbeat = parse_heartbeat({**fields, "name": name, "token": token}, unix_now)
        self._table.validate(name, heartbeat.to_stored())
        return heartbeat

    def store(self, heartbeat: Heartbeat) -> None:
        """Write a heartbeat, and restart its timer if that is needed. Raises `SettingError`.

        A heartbeat keeps its runs if it gets another token, unless it trades tokens with another
        heartbeat. After resuming, earlier failed or missed runs raise no alert.
        """
        previous = self.heartbeats.get(heartbeat.name)
        if heartbeat == previous:
            return
        is_token_free = self.find_by_token(heartbeat.token) is None
        self._table.put(heartbeat.name, heartbeat.to_stored())
        now = self._agent.now_ns()
        if previous is not None and previous.token != heartbeat.token:
            self._log.rename_first_tokens(heartbeat.name, "", now)
            if is_token_free and self.find_by_token(previous.token) is None:
                self._log.move(previous.id, heartbeat.id, now)
            else:
                self._log.reset(heartbeat.id, now)
        if previous is None:
            self._log.add(heartbeat.id, heartbeat.name, now)
        elif previous.paused and not heartbeat.paused:
            self._log.clear_problems(heartbeat.id, heartbeat.grace_seconds, now)
            self._log.reset(heartbeat.id, now)
        elif previous.schedule != heartbeat.schedule:
            self._log.reset(heartbeat.id, now)
        self._agent.flush()

    def remove(self, name: str) -> None:
        """Remove a heartbeat. Its URL stops working. Raises `UnknownHeartbeatError`."""
        is_unreadable = self.is_stored(name) and name not in self.heartbeats
        if not is_unreadable:
            self._log.remove(self.get(name).id, self._agent.now_ns())
        self._log.rename_first_tokens(name, "", self._agent.now_ns())
        self._table.remove(name)

    def rename(self, old: str, new: str) -> None:
        """Give a heartbeat another name. It keeps its token, and so its runs and its timer."""
        fields = self.get(old).to_stored()
        self._table.validate(new, fields)
        self._table.remove(old)
        self._table.put(new, fields)
        self._log.rename_first_tokens(old, new, self._agent.now_ns())

    def poll(self) -> None:
        """Maintain the stored heartbeats. Call this about once a second."""
        now = self._agent.now_ns()
        if now >= self._poll_at:
            self._poll_at = now + POLL_INTERVAL_NS
            self._replace_lost_pings(now)

    def _replace_lost_pings(self, now: int) -> None:
        """Restart the timer of each job whose recorded pings have been lost on all machines.

        Without a last ping to count from, such a job would never be reported as late.
        """
        previous, self._without_pings_since = self._without_pings_since, {}
        if not self.sees_majority():
            return
        for heartbeat in self.heartbeats.values():
            if self.pings(heartbeat).waiting_seconds is None:
                since = self._without_pings_since[heartbeat.id] = previous.get(heartbeat.id, now)
                if now - since >= LOST_PINGS_NS:
                    self._log.reset(heartbeat.id, now)

    # Pings

    def ping(self, heartbeat: Heartbeat, event: str, details: PingDetails = NO_DETAILS) -> None:
        """Record a job's start, success or failure, and send that event to peers.

        `event` is a result of `parse_event`. Raises `TooManyPingsError`.
        """
        now = self._agent.now_ns()
        self._bucket_full_at = {job: at for job, at in self._bucket_full_at.items() if at > now}
        full_at = self._bucket_full_at.get(heartbeat.id, now) + PING_INTERVAL_SECONDS * SECOND
        if full_at > now + PING_BURST * PING_INTERVAL_SECONDS * SECOND:
            raise TooManyPingsError(
                "too many pings, so this one was not recorded; "
                f"a heartbeat accepts a burst of {PING_BURST} pings and then one every "
                f"{PING_INTERVAL_SECONDS} s"
            )
        self._bucket_full_at[heartbeat.id] = full_at
        run, limit = self._create_run(heartbeat, event, details), run_limit(len(self.heartbeats))
        is_up = self.status(heartbeat).state == "up"
        self._log.record(heartbeat.id, run, heartbeat.grace_seconds, limit, now, is_up)
        self._agent.flush()

    def _create_run(self, heartbeat: Heartbeat, event: str, details: PingDetails) -> Run:
        """Return a ping as a run that is not matched yet. If it is a failure, keep its output."""
        random_id = secrets.token_hex(5)
        run_id = client_run_id(details.run_id) if details.run_id else ANONYMOUS + random_id
        run = Run(run_id, event, None, details.machine, self._agent.identity.name)
        if run.has_failed and (output := clean_output(details.output)):
            self.outputs.add(heartbeat.id, random_id, output)
            run = run._replace(output_id=random_id)
        return run if run.is_open else run._replace(seconds=details.seconds)

    def pings(self, heartbeat: Heartbeat) -> Pings:
        """Return a job's latest pings."""
        return self._log.read(heartbeat.id, heartbeat.grace_seconds, self._agent.now_ns())

    def runs(self, heartbeat: Heartbeat) -> list[Run]:
        """Return a job's runs, the latest first."""
        return self._log.runs(heartbeat.id, heartbeat.grace_seconds, self._agent.now_ns())

    def find_missing_output(self, heartbeat: Heartbeat) -> Run | None:
        """Return the failed run whose output a job's alert needs, if this agent lacks that."""
        run = self.pings(heartbeat).failed_run if heartbeat.notify_output else None
        return run if run and run.output_id and self.outputs.get(run.output_id) is None else None

    def describe_failure(self, heartbeat: Heartbeat) -> str:
        """Return the details for the alert about a job's failed run."""
        pings = self.pings(heartbeat)
        run = pings.failed_run
        return describe_failure(heartbeat, pings, self.outputs.get(run.output_id) if run else None)

    def may_lack_pings(self, late_seconds: float) -> bool:
        """Return whether newer pings may be on a booting machine, or withheld to save data."""
        detection = self._agent.detection  # they wait at a saving relay for a keepalive or two
        if detection is not None and late_seconds * SECOND < 2 * detection.budgets.sleep:
            return True
        if self._agent.identity.budget and self._agent.node.account.may_lack_entries:
            return True
        return self._freshness.awaits_member(self._agent.now_ns())

    def was_pinged_on_this_side(self, heartbeat: Heartbeat) -> bool:
        """Return False if a job's latest ping reached a machine that this agent has lost."""
        name = self._find_receiver(heartbeat)
        return name is None or self._agent.registry.is_present(name)

    def is_receiver_suspected(self, heartbeat: Heartbeat) -> bool:
        """Return whether a job's latest ping reached a machine that has stopped answering."""
        name = self._find_receiver(heartbeat)
        return name is not None and self._agent.registry.is_suspected(name)

    def _find_receiver(self, heartbeat: Heartbeat) -> str | None:
        agent = self._agent
        writer = self.pings(heartbeat).writer or 0
        names = {
            origin_key(name, each.generation): name for name, each in agent.registry.members.items()
        }
        return names.get(writer) or agent.former_names.get(writer)

    def status(self, heartbeat: Heartbeat) -> JobStatus:
        """Return a job's state according to the pings that this agent has."""
        return job_status(heartbeat, self.pings(heartbeat), self._agent.unix_time())

    # Views

    def rows(self) -> list[CheckView]:
        """Return the heartbeats' rows for `GET /v1/checks`."""
        return [self.row(heartbeat) for heartbeat in self.heartbeats.values()]

    def row(self, heartbeat: Heartbeat) -> CheckView:
        """Return a heartbeat's row for `GET /v1/checks`. The field `target` has its schedule."""
        status = self.status(heartbeat)
        if not (heartbeat.paused or status.failure or self.sees_majority()):
            status = JobStatus("unknown", "this machine is cut off and may have missed pings")
        row = check_view(heartbeat.name, KIND, str(heartbeat.schedule), status.state, status.reason)
        row["since_seconds"] = status.since_seconds
        row["depends"] = list(heartbeat.depends)
        with suppress(SettingError):  # the reason already says so
            row["every_seconds"] = typical_interval(heartbeat.schedule, self._agent.unix_time())
        return row
