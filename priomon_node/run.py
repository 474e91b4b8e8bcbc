"""Starts an agent from its settings, keeps its parts at work, and stops it.

On SIGHUP an agent reads again what can change, keys, tokens and certificate too, or ends if its
terminal was closed. So rotating a key needs no restart. A mistake in a new file is logged and
changes nothing.
"""

from __future__ import annotations

import asyncio
import os
import signal
import time
from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from contextlib import suppress
from dataclasses import fields, replace
from functools import partial
from importlib import import_module
from ipaddress import ip_address
from random import SystemRandom
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from priomon_core.config import SEAL_OVERHEAD
from priomon_core.errors import PriomonError
from priomon_core.identity import Address, Identity, local_address_of
from priomon_node.agent import Agent
from priomon_node.alerts.older_agents import query_fullest_disk
from priomon_node.alerts.service import ALERTS_FILE, Alerting
from priomon_node.concurrency import Worker, sleep_until_tick
from priomon_node.data_usage import FILE as DATA
from priomon_node.data_usage import DataUsage
from priomon_node.health import raise_when_broken, report_problems, stuck_reason
from priomon_node.logs import Log
from priomon_node.measure.samples import Sampler
from priomon_node.network.address import LOOPBACK_HOSTS, OwnAddress, is_local, lookup, resolve
from priomon_node.network.invitations import FILE as INVITATIONS
from priomon_node.network.invitations import Invitations
from priomon_node.network.keys import Keyring, KeyringError
from priomon_node.network.nat import AddressTracker
from priomon_node.network.peers import LOOKUP_INTERVAL_SECONDS, PeerClient, Peers, look_up_seeds
from priomon_node.network.tokens import Tokens
from priomon_node.network.udp import BROADCAST_HOST, UdpTransport, bind, family
from priomon_node.settings.agent import AgentSettings, to_json_value
from priomon_node.settings.values import collect_warnings, is_loopback
from priomon_node.shared_state import SharedState
from priomon_node.slow_lines import SlowLineNotices
from priomon_node.state import (
    DISKS,
    MEMBERS,
    PEERS,
    SavedFile,
    StateDirectory,
    agent_files,
    remove_previous_name,
    restore_members,
    restore_stores,
)
from priomon_node.supervisor import ServiceManager, Supervisor, TaskFunction

if TYPE_CHECKING:
    from starlette.routing import Route

    from priomon_node.history.service import History
    from priomon_node.network.seal import Seal
    from priomon_node.web.server import Certificate

SEED_LOOKUP_TIMEOUT_SECONDS = 1.0  # seconds that the first look for seeds may delay the start
DEVICE_SCAN_INTERVAL_SECONDS = 60.0  # seconds between two looks for them
BROADCAST_INTERVAL_SECONDS = 180.0  # seconds between two looks for machines that are missing
# Seconds for the final save on a slow disk; one that hangs is given up sooner, see `DiskWorker`.
FINAL_SAVE_TIMEOUT_SECONDS = 30.0
# Seconds until open requests are left alone at the end; they have less, see web/server.py.
HTTP_SHUTDOWN_TIMEOUT_SECONDS = 5.0

Result = TypeVar("Result")


class ReloadStep(NamedTuple):
    """What needs no restart: `apply` makes it, given all settings, and `covers` names those that it
    heeds; none if it reads files again.

    `apply` raises `PriomonError` if it has changed nothing.
    """

    apply: Callable[[AgentSettings], object]
    setting_names: Collection[str] = ()


class Program:
    """An agent with all parts around it, by name. Each part is handed what it needs; only the HTTP
    API tells of all.

    An extension may let another agent speak through `transport` for a while: it then puts that one
    into `agent`. Raises `PriomonError` for files that cannot be used.
    """

    def __init__(
        self,
        settings: AgentSettings,
        environment: Mapping[str, str],
        log: Log,
        stop: asyncio.Event,
        read: Callable[[], AgentSettings],
    ) -> None:
        # Those with which it started, and those that were read last.
        self.settings = self.latest_settings = settings
        self.reload_errors: list[str] = []  # in what should have been read since
        self.reload_warnings: list[str] = []  # about the settings that were read last
        self.restart_needed: list[str] = []  # names of changed settings that a reload cannot apply
        self.log = log
        self.stop = stop
        """Set to end the agent."""
        self.http: Address | None = None
        """Where it answers over HTTP."""
        with suppress(OSError):
            # The first thread that ends loads a library, for which there may be no memory later.
            Worker().submit(int)
        self.service_manager, self.supervisor, self.state = (
            ServiceManager(environment),
            Supervisor(log),
            StateDirectory(settings.state_dir, log),
        )
        log.on_error = self.supervisor.record_failure
        self.samples = Sampler(settings, log)
        self.history: History | None = None
        if settings.state_dir is not None and settings.history is not None:
            from priomon_node.history.service import History  # loads SQLite

            self.history = History(settings.state_dir, settings.history, log)
        self._environment = environment
        self._read = read
        self.tokens = Tokens()
        self.certificate: Certificate | None = None
        if settings.http is not None:
            from priomon_node.web.server import Certificate

            self.tokens = Tokens(
                settings.http_token_file,
                settings.http_command_token_file,
                partial(self._load_keys, settings),
            )
            for warning in self.tokens.warnings:
                log.warning("token file", reason=warning)
            if settings.http_tls_certificate is not None and settings.http_tls_key is not None:
                self.certificate = Certificate(settings.http_tls_certificate, settings.http_tls_key)
        self.keyring = self._load_keys(settings)
        self.seal: Seal | None = None
        if self.keyring is None:
            log.warning(
                "no key",
                advice=(
                    "anyone who can reach the port can read and forge data; "
                    "make a key with `priomon keygen`"
                ),
            )
            return
        from priomon_node.network.seal import (
            Seal,  # costs 6 MB that an agent without a key need not pay
        )

        if self.keyring.warning:
            log.warning("key file", reason=self.keyring.warning)
        self.seal = Seal(self.keyring, settings.cluster)

    async def connect(self) -> bool:
        """Open the gossip socket, and make the parts that need it.

        Returns True, or raises `PriomonError`.
        """
        log, state = self.log, self.state
        settings = self.settings = self.latest_settings = self.samples.expect_disks(
            await state.read(DISKS) or {}
        )
        bound = bind(await resolve(settings.bind, "--bind"))
        try:
            here = Address(*bound.getsockname()[:2])
            self.own_address = OwnAddress(here, self._check, log.report)
            peers = Peers([here], settings.seeds, await state.read(PEERS) or ())
            if settings.advertise is not None:
                public = await self._advertised(settings.advertise)
            else:
                with suppress(TimeoutError):
                    await asyncio.wait_for(peers.resolve(lookup), SEED_LOOKUP_TIMEOUT_SECONDS)
                public = self.own_address.find(peers.list) or Address(
                    LOOPBACK_HOSTS[family(here)], here.port
                )
            peers.set_own_addresses(here, here, public)
            gossip = settings.gossip
            if self.seal is not None:
                gossip = replace(gossip, datagram_limit=gossip.datagram_limit - SEAL_OVERHEAD)
            self.agent = agent = Agent(
                Identity(
                    settings.name,
                    await state.next_generation(time.time_ns() // 1_000_000),
                    public,
                    settings.about,
                ),
                settings.declared,
                gossip,
                settings.detection,
                settings.cluster,
                peers,
                self.samples,
                settings.sample_interval,
                self.seal,
                log.report,
                SystemRandom(),
                SystemRandom(),
            )
            agent.on_error = self.supervisor.record_failure
            invited = await state.read(INVITATIONS)
            self.invitations = Invitations(
                agent, lambda: self.keyring, lambda: self.own_address.bound, invited
            )
            agent.answer_join_request = self.invitations.answer_request
            agent.start_deferred = True
            await restore_stores(agent, state)
            restore_members(agent, await state.read(MEMBERS))
            self.previous_name = agent.identity.name
            self.transport = UdpTransport(bound, agent)
        except BaseException:
            bound.close()
            raise
        self.address_tracker = AddressTracker(
            agent,
            lambda present: self.own_address.find(peers.list, present, self.transport),
            self._check,
            log.report,
            is_local,
        )
        self.peer_client = PeerClient(
            agent, self.tokens, lambda: self.http, self.certificate is not None
        )
        self.slow_line_notices = SlowLineNotices(lambda: self.agent)
        self.data_usage = DataUsage(agent, settings.data or 0, log.report)
        self.data_usage.restore(await state.read(DATA))
        past, ask = (
            None if self.history is None else self.history.series,
            partial(query_fullest_disk, agent, self.samples.machine, self.peer_client),
        )
        self.alerting = alerting = Alerting(
            agent,
            settings.alerts,
            settings.notify,
            log,
            lambda: self.keyring,
            self._page,
            past,
            ask,
        )
        alerting.restore(await state.read(ALERTS_FILE))
        self.alerts, self.messenger, self.shared = (
            alerting.evaluator,
            alerting.dispatcher,
            alerting.shared_config,
        )
        self.shared_state = SharedState(agent, state)
        self.alerts.problem_sources.append(self.shared_state.warnings)
        self.alerts.problem_sources += [
            self.warnings,
            self.supervisor.warnings,
            state.warnings,
            self.samples.warnings,
        ]
        if self.history is not None:
            self.history.start(agent)
            self.alerts.problem_sources.append(self.history.describe_problems)
        return True

    def background_tasks(self) -> dict[str, TaskFunction]:
        """What runs beside the gossip, by the names under which people hear of a failure."""
        agent, fixed = self.agent, self.settings.advertise is not None
        found: dict[str, TaskFunction] = {
            "seeds": partial(look_up_seeds, agent, self.log),
            "own address": partial(self.address_tracker.track, fixed),
            "state folder": partial(self.state.save_periodically, self.saved_files()),
            "saving incidents": self.shared_state.save_incidents,
            "devices": self._find_devices,
            "search": self._search,
            "problems": partial(report_problems, lambda: self.agent, self.log),
            "forecasts": self.alerts.run_forecasts,
            "full disks": self.alerts.run_disk_queries,
            "messages": self.messenger.run,
            "watchdog": partial(
                self.service_manager.feed_watchdog, lambda: stuck_reason(self.agent) is None
            ),
        }
        if fixed:
            found["advertised address"] = self._follow_name
        if self.history is not None:
            from priomon_node.history.backfill import Backfill

            found["history"] = self.history.run
            found["gaps in the history"] = Backfill(
                agent, self.history, self.peer_client, self.log
            ).run
        return found

    def saved_files(self) -> list[SavedFile]:
        """What outlives a restart."""
        disks = SavedFile(DISKS, lambda: {"disks": self.samples.machine.storage.expected})
        return [
            *agent_files(self.agent),
            self.invitations.saved_file,
            self.data_usage.saved_file,
            self.alerting.state_file,
            disks,
        ]

    def periodic_checks(self) -> dict[str, Callable[[], object]]:
        """What is done once a second, by the names under which people hear of a failure."""
        return {
            "members": self._see_members,
            "file systems": lambda: self.shared_state.publish(
                self.samples.machine.disks, self.samples.missing
            ),
            "slow lines": self.slow_line_notices.update,
            "data budget": self.data_usage.update,
            "alerts": self.alerts.poll,
            "shared alerting": self.shared.poll,
            "own address": self.address_tracker.poll,
        }

    @property
    def reload_steps(self) -> Sequence[ReloadStep]:
        """What SIGHUP changes: some settings, each with what follows from it, and the contents of
        files.
        """
        certificate = self.certificate
        return [
            ReloadStep(lambda new: self.log.set_level(new.log_level), ("log_level",)),
            ReloadStep(self._enter, ("cluster", "key_file")),
            ReloadStep(lambda new: self.agent.peers.set_seeds(new.seeds), ("seeds",)),
            ReloadStep(self._describe, ("metrics", "disable", "tags")),
            ReloadStep(lambda new: self.data_usage.set_budget(new.data or 0), ("data",)),
            ReloadStep(lambda new: self.alerts.set_local_rules(new.alerts), ("alerts",)),
            ReloadStep(lambda new: self.messenger.set_channels(new.notify), ("notify",)),
            ReloadStep(lambda _: self.tokens.load()),
            *([] if certificate is None else [ReloadStep(lambda _: certificate.load())]),
        ]

    def reload(self) -> list[str]:
        """Read settings and files again, and apply what can change.

        Returns the mistakes in them.
        """
        self.service_manager.notify("RELOADING=1", f"MONOTONIC_USEC={time.monotonic_ns() // 1000}")
        self.reload_errors = mistakes = list[str]()
        self.reload_warnings = warnings = list[str]()
        try:
            self.latest_settings = collect_warnings(self._read, warnings.append)
        except PriomonError as error:
            mistakes.append(str(error))
        if warnings:
            self.log.warning("look at the settings", reason="; ".join(warnings))
        before, settings = self.settings, self.latest_settings
        for change in self.reload_steps:
            try:
                change.apply(settings)
            except PriomonError as error:
                mistakes.append(str(error))
        for mistake in mistakes:
            self.log.error(
                "not reloaded",
                reason=mistake,
                advice="what was read before stays in use; correct it and reload again",
            )
        changed = [
            each.name
            for each in fields(before)
            if to_json_value(getattr(before, each.name))
            != to_json_value(getattr(settings, each.name))
        ]
        live = {name for change in self.reload_steps for name in change.setting_names}
        self.restart_needed = [name for name in changed if name not in live]
        if self.restart_needed:
            self.log.warning("settings wait for a restart", names=", ".join(self.restart_needed))
        if not mistakes:
            self.log.info("reloaded")
        self.service_manager.notify("READY=1")
        return mistakes

    def warnings(self) -> list[str]:
        """What would keep the agent from starting again, in a sentence each."""
        return [
            f"Settings cannot be read again: {'; '.join(mistake.splitlines())}."
            for mistake in self.reload_errors
        ]

    async def serve(self, more: Sequence[Route], ready: Callable[[Program], None]) -> None:
        """Answer over HTTP until the agent ends, if it should.

        `ready` is called once it does. Raises `PriomonError` if it cannot.
        """

        def begin(bound: Address | None) -> None:
            self.http = bound
            if bound is not None:
                self.log.info("serving HTTP", address=str(bound))
            self.service_manager.notify("READY=1")
            ready(self)

        if self.settings.http is None:
            begin(None)
            await self.stop.wait()
            return
        from priomon_node.web.api import create_app
        from priomon_node.web.server import serve
        from priomon_node.web.streams import EventSource

        events = EventSource()
        self.log.listeners.append(events.publish)
        await serve(
            create_app(self, self.tokens, events, self.stop.set, more),
            *self.settings.http,
            self.stop,
            begin,
            self.certificate,
            wait_for_address=True,
        )

    async def run_until_stopped(self, serving: Coroutine[None, None, None]) -> None:
        """Wait until somebody stops the agent, while it answers requests.

        Raises `PriomonError` if it cannot go on: an agent that cannot speak must end, not play
        dead.
        """
        served = asyncio.ensure_future(serving)
        fates = (
            self.stop.wait(),
            self.transport.closed(),
            raise_when_broken(lambda: self.agent),
            asyncio.shield(served),
        )
        waiting = [asyncio.ensure_future(fate) for fate in fates]
        try:
            ended, _ = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            for fate in ended:
                fate.result()
        finally:
            for fate in waiting:
                fate.cancel()
            self.stop.set()
            self.service_manager.notify("STOPPING=1")
            self.agent.leave()  # while the last requests are answered
            await asyncio.wait([served], timeout=HTTP_SHUTDOWN_TIMEOUT_SECONDS)

    async def save(self) -> None:
        """Save the state and the history for the next start."""
        saves = [self.state.save(self.saved_files(), all_of_it=True)]
        if self.history is not None:
            saves.append(self.history.close())
        try:
            async with asyncio.timeout(FINAL_SAVE_TIMEOUT_SECONDS):
                await asyncio.gather(*saves)
        except TimeoutError:
            self.log.warning(
                "final save is incomplete",
                reason=f"the disk needed more than {FINAL_SAVE_TIMEOUT_SECONDS:g} s",
            )

    async def unless_stopped(self, work: Coroutine[None, None, Result]) -> Result | None:
        """What `work` returns, or None if the agent is told to stop before."""
        working, stopped = asyncio.ensure_future(work), asyncio.ensure_future(self.stop.wait())
        await asyncio.wait({working, stopped}, return_when=asyncio.FIRST_COMPLETED)
        stopped.cancel()
        if working.done():
            return working.result()
        working.cancel()
        return None

    def _load_keys(self, settings: AgentSettings) -> Keyring | None:
        return Keyring.load(settings.key_file, self._environment)

    def _check(self, public: Address) -> None:
        """Raise `PriomonError` if the agent must not gossip at this address."""
        if self.seal is None and ip_address(public.host).is_global:
            raise PriomonError(
                f"{public.host} is a public address, where anyone could use an agent without a "
                "key to flood others; "
                "make a key with `priomon keygen` and name it with --key-file"
            )

    async def _advertised(self, address: Address, present: Address | None = None) -> Address:
        """Where --advertise says that others reach this node, at `present` if that still holds."""
        public = await resolve(address, "--advertise", present)
        self._check(public)
        return public

    async def _follow_name(self) -> None:
        """Look up the name of --advertise again and again."""
        while self.settings.advertise is not None:
            await sleep_until_tick(LOOKUP_INTERVAL_SECONDS)
            try:
                self.agent.set_address(
                    await self._advertised(self.settings.advertise, self.agent.identity.address)
                )
            except PriomonError as error:
                self.log.warning("own address not found", reason=str(error))

    def _see_members(self) -> None:
        """Note who came and went."""
        agent = self.agent
        if agent.last_round is not None:  # else it rests, and hears nobody
            agent.registry.update(
                agent.now_ns(), int(time.time()), tells=not self.alerts.outages.lacks_majority
            )
            remove_previous_name(agent, self.previous_name)
            self.previous_name = agent.identity.name
            if agent.node.outbox:
                agent.flush()

    def _describe(self, settings: AgentSettings) -> None:
        """Measure and announce the metrics of these settings."""
        self.samples.configure(settings)
        self.agent.set_description(settings.declared, settings.about)

    async def _search(self) -> None:
        """Look for the others in this network while most are missing: with a new router, all
        machines get new addresses at once.

        The call is encrypted, and clusters with other keys would complain of many. So of 100
        machines 10 call in `BROADCAST_INTERVAL_SECONDS`. One that was off when the others moved
        finds them in half an hour.
        """
        while True:
            await asyncio.sleep(BROADCAST_INTERVAL_SECONDS)
            agent, others = self.agent, len(self.agent.peers.list)
            is_lost = (
                others > 0
                and (agent.is_alone or self.alerts.outages.lacks_majority)
                and not is_loopback(agent.identity.address.host)
            )
            if (
                is_lost
                and self.seal is not None
                and agent.last_round is not None
                and SystemRandom().random() ** 2 * others < 1
            ):
                agent.greet(Address(BROADCAST_HOST, agent.identity.address.port))

    async def _find_devices(self) -> None:
        """Measure what comes after the agent, such as a GPU whose driver is installed later."""
        while True:
            await sleep_until_tick(DEVICE_SCAN_INTERVAL_SECONDS)
            if (settings := await self.samples.rescan()) is not None:
                self._describe(settings)

    def _enter(self, settings: AgentSettings) -> None:
        """Speak with the keys that the file has now, in the cluster that the settings name."""
        if self.seal is not None:
            keyring = self._load_keys(settings)
            if keyring is None:
                raise KeyringError(
                    "there is no key any more; restart the agent if it should run without one"
                )
            self.seal.use(keyring, settings.cluster)
            self.keyring = keyring
        if settings.cluster != self.agent.cluster:
            # Or those of the former cluster would be missed in this one.
            self.agent.registry.members.clear()
        self.agent.set_cluster(settings.cluster)

    def _page(self) -> str:
        """Where people on other machines find the page of this agent; empty if they cannot."""
        if self.http is None or is_loopback(self.http.host):
            return ""
        scheme = "http" if self.certificate is None else "https"
        return f"{scheme}://{Address(local_address_of(self.agent.identity.address).host, self.http.port)}"


Extension = Callable[[Program], Sequence["Route"]]


async def run(
    settings: AgentSettings,
    environment: Mapping[str, str],
    log: Log,
    read: Callable[[], AgentSettings] | None = None,
    extend: Extension = lambda _: (),
    ready: Callable[[Program], None] = lambda _: None,
) -> None:
    """Run an agent until SIGTERM, SIGINT or a request to leave. `read` reads the settings again
    when SIGHUP asks for that.

    `extend` is called once the agent has started; the HTTP API serves the routes that it returns as
    well. `ready` is called once it also answers over HTTP. Raises `PriomonError` if the agent
    cannot start or go on: because it has lost its socket, or its protocol fails.
    """
    stop, hung_up = asyncio.Event(), asyncio.Event()
    handle_signals(stop, hung_up, log)
    program = Program(settings, environment, log, stop, read or (lambda: settings))
    if settings.http is not None:
        # Takes a moment, in which an agent that has begun to gossip would stand still.
        import_module("priomon_node.web.api")
    if await program.unless_stopped(program.connect()) is None:
        log.info("stopped before it started", name=settings.name)
        return
    agent, own, more = program.agent, program.agent.identity, extend(program)
    log.info(
        "started",
        name=own.name,
        generation=own.generation,
        address=str(own.address),
        cluster=settings.cluster,
    )

    async def follow_hang_ups() -> None:
        while True:
            await hung_up.wait()
            hung_up.clear()
            program.reload()

    try:
        if settings.advertise is None:
            await program.unless_stopped(program.address_tracker.discover())
        agent.start()
        program.supervisor.start(
            program.background_tasks() | {"reload": follow_hang_ups}, program.periodic_checks()
        )
        await program.run_until_stopped(program.serve(more, ready))
    finally:
        agent.leave()
        await program.supervisor.stop()
        await program.save()
        program.transport.close()
    log.info("stopped", name=settings.name)


def handle_signals(stop: asyncio.Event, hung_up: asyncio.Event, log: Log) -> None:
    """Set `stop` or `hung_up` when a signal asks for that.

    A closed terminal ends an agent that was started from it, unless nohup said otherwise.
    """
    terminal = signal.getsignal(signal.SIGHUP) != signal.SIG_IGN and has_terminal()

    def hang_up() -> None:
        if terminal and not has_terminal():
            log.warning(
                "the terminal was closed",
                advice="start the agent as a service, or with nohup, if it should go on",
            )
            stop.set()
        else:
            hung_up.set()

    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop.set)
    loop.add_signal_handler(signal.SIGHUP, hang_up)


def has_terminal() -> bool:
    """Whether the terminal from which this process was started is open."""
    try:
        os.close(os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY))
    except OSError:
        return False
    return True
