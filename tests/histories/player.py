"""Takes real agents through a history, keeps the truth up to date, and asks the judge."""

from tests.histories.cluster import HistoryCluster
from tests.histories.conditions import CLOCK_ERROR_SECONDS, CRON_INTERVAL_SECONDS
from tests.histories.history import PERIOD_SECONDS
from tests.histories.judge import Judge
from tests.histories.truth import Truth
from tests.support.programs import START_TIME

TICK_SECONDS = 5
INSPECTION_SECONDS = 120  # between two reports of a root service that finds no change
MAX_SETTLE_SECONDS = 3600
MAX_MESSAGE_WAIT_SECONDS = 30
# A machine that reaches no other cannot tell a wrong clock from a long downtime, and believes its
# clock after five minutes. So NTP answers before that.
MAX_UNCHECKED_CLOCK_SECONDS = 120


def play(history, timeline=None):
    """Play a history, end its faults, wait for what is due, and return the `Judge`.

    Machines that are off at the end stay off. Each step, message and log line is printed to the
    stream `timeline`, if there is one.
    """
    player = Player(history.machines.split(), timeline, history.period)
    truth = player.truth
    with HistoryCluster(truth, player.receive, player.log) as player.cluster:
        player.set_up()
        for step in history.steps:
            player.perform(step)
        suspended = [name for name, each in truth.machines.items() if each.state == "suspended"]
        repairs = [("heal",), ("lose_packets", 0), ("lose_dns",)]
        repairs += [("mend", name) for name in truth.broken]
        for step in (*repairs, *[("start", name) for name in suspended], ("settle",)):
            player.perform(step)
        while player.cluster.errors:
            player.judge.report("exception", player.cluster.errors.pop(0))
    return player.judge


class Player:
    def __init__(self, names, timeline, period=PERIOD_SECONDS):
        self.truth = Truth(names, period=period)
        self.judge = Judge(self.truth)
        self.cluster = None
        self._timeline = timeline
        self._origin = None  # the event loop's time at the first step
        self._last_sender = None
        self._ntp_stepped_at = None
        self._ping_due = self._inspection_due = self._next_backup = 0.0

    @property
    def now(self):
        return 0.0 if self._origin is None else self.cluster.loop.now - self._origin

    @property
    def _period(self):
        """The true Unix times of the cluster's first start, and of this moment."""
        return START_TIME, START_TIME + self.cluster.loop.now

    def set_up(self):
        self.cluster.set_up()
        self._origin = self.cluster.loop.now
        self._run_services()

    # What the cluster reports

    def log(self, text):
        if self._timeline is not None:
            print(f"{self.now:8.1f} {text}", file=self._timeline)

    def receive(self, channel, message):
        for item in message["alerts"]:
            flags = [key for key in ("is_reminder", "was_missed", "is_own_view") if item.get(key)]
            details = ", ".join([item["rule"], item["reason"], *flags])
            self.log(f"MESSAGE {message['sender']} -> {channel} [{details}] {item['text']}")
        self._observe()
        self.judge.receive(channel, message)
        self.judge.check_message_times(message, *self._period)
        self._last_sender = message["sender"]

    # Steps

    def perform(self, step):
        """Perform a step, unless it makes no sense now."""
        if not self._is_possible(step):
            return
        self.log(f"STEP {step}")
        match step:
            case "wait", seconds:
                self._wait(seconds)
            case ("settle",):
                self._settle()
            case "sleep", seconds:
                self._sleep(seconds)
            case "crash_sender", seconds:
                self._end_sender("crash", seconds)
            case ("stop_sender",):
                self._end_sender("stop", 0)
            case "change_key", kind, how:
                self._change_key(kind, how)
            case _:
                self._change(step)
                self.judge.observe()

    def _is_possible(self, step):
        truth = self.truth

        def state(name):
            if name in truth.removed:
                return "removed"
            return truth.machines[name].state if name in truth.machines else "new"

        off = ("crashed", "stopped")
        match step:
            case "memory" | "disk" | "container" | "array", name, *_:
                return state(name) not in ("new", "removed")
            case "clock" | "block", name, _:
                return state(name) not in ("new", "removed")
            case "garble", name, entry:
                has_it = truth.machines.get(name) in truth.configured and entry not in truth.removed
                is_together = truth.groups == {frozenset(truth.machines.values())}
                return has_it and is_together and truth.garbled is None
            case "ungarble", name:
                return state(name) == "running" and truth.garbled is not None
            case "crash", name:
                return state(name) in ("running", "suspended")
            case "start", name:
                return state(name) not in ("running", "removed")
            case "damage" | "rename", name, _:
                return state(name) in off
            case "silence" | "plan", name, target, *_:
                if (
                    step[0] == "plan"
                    and state(name) == "running"
                    and truth.machines[name].is_lost_in_time
                ):
                    return False
                return state(name) == "running" and target not in truth.silences
            case "depend", _, host, *_:
                return self.now == 0 and state(host) == "running"
            case "quiet", name, _:
                return self.now == 0 and state(name) == "running" and not truth.removed
            case "add", name, channel:
                return state(name) == "running" and channel not in truth.added
            case "filter", name, channel, _ if state(name) == "running":
                # Otherwise only the clocks could tell which change is the last.
                earlier = [
                    truth.added[channel],
                    *(fact for _, fact in truth.filters.get(channel, ())),
                ]
                is_informed = all(truth.machines[name] in fact.holders for fact in earlier)
                return is_informed and channel not in truth.removed
            case "remove", name, removed if state(name) == "running":
                if removed in truth.added:
                    return state(removed) == "new" and truth.machines[name] in truth.configured
                return state(removed) in off and truth.machines[name].is_permanent
            case "stop" | "suspend" | "backup" | "remove" | "filter", name, *_:
                return state(name) == "running"
        return True

    def _change(self, step):
        """Make a change to the cluster, and record it in the truth if it takes effect."""
        cluster, record = self.cluster, self._record
        match step:
            case "memory" | "disk" | "container" | "array", name, *_:
                record(step)
                cluster.hosts[name].refresh()
            case "clock", name, _:
                record(step)
                cluster.hosts[name].set_clock()
            case "backup", name, outcome:
                # Only their clocks can tell two machines which of them got the later report.
                self._wait(self._next_backup - self.now)
                self._next_backup = self.now + CLOCK_ERROR_SECONDS
                if cluster.ping(name, "backup", outcome):
                    record(step)
            case "silence" | "plan" | "depend" | "quiet" | "add" | "remove" | "filter", *_:
                if cluster.administer(step):
                    record(step)
            case "start", name:
                machine = self.truth.machines.get(name)
                is_suspended = machine is not None and machine.state == "suspended"
                record(step)
                cluster[name].resume() if is_suspended else cluster[name].start()
            case "rename", name, new_name:
                record(step)
                host = cluster.hosts[new_name] = cluster.hosts[name]
                host.name = new_name
                host.start()
            case (
                "crash" | "stop" | "suspend" | "damage" | "garble" | "ungarble" as action,
                name,
                *arguments,
            ):
                getattr(cluster.hosts[name], action)(*arguments)
                record(step)
            case _:
                record(step)

    def _record(self, step):
        self._observe()
        self.truth.apply(step)

    def _observe(self):
        if self.now > self.truth.now:
            self.truth.advance(self.now)
            self.judge.observe()

    def _wait(self, seconds):
        end = self.now + seconds
        while (remaining := end - self.now) > 1e-6:
            self.cluster.wait(min(remaining, TICK_SECONDS))
            self._observe()
            self._run_services()
            self._run_ntp()

    def _run_ntp(self):
        for name, machine in self.truth.machines.items():
            if self.now - machine.unchecked_since >= MAX_UNCHECKED_CLOCK_SECONDS:
                self.perform(("clock", name, "right"))
                self._ntp_stepped_at = self.now

    def _run_services(self):
        """Let the root services report, and let the job "cron" ping a server in its network."""
        truth = self.truth
        if self.now >= self._inspection_due:
            self._inspection_due = self.now + INSPECTION_SECONDS
            for machine in truth.running:
                self.cluster.hosts[machine.name].refresh()
        if self.now < self._ping_due or truth.cron_hangs:
            return
        self._ping_due = self.now + CRON_INTERVAL_SECONDS - TICK_SECONDS
        for machine in truth.running:
            is_server = machine.is_permanent and not machine.is_device
            is_near = is_server and machine.network == truth.machines["a1"].network
            if is_near and self.cluster.ping(machine.name, "cron"):
                self._record(("cron_ping", machine.name))
                self.judge.observe()
                break

    def _settle(self):
        end = self.now + MAX_SETTLE_SECONDS
        self._wait(self.truth.sync_seconds + 3 * TICK_SECONDS)
        while self.judge.is_waiting and self.now < end:
            self._wait(TICK_SECONDS)
        if self._ntp_stepped_at == self.now:
            self._wait(1)  # an agent reads its clock once a second
        for machine in self.truth.running:
            host = self.cluster.hosts[machine.name]
            self.judge.inspect(machine, host.list_configuration(), host.list_warnings())
            if page := host.read_status_page():
                self.judge.check_page_times(machine, page, *self._period)

    def _sleep(self, seconds):
        names = [machine.name for machine in self.truth.running]
        for name in names:
            self.perform(("suspend", name))
        self.cluster.wait(seconds)
        self._run_ntp()
        for name in names:
            self.perform(("start", name))

    def _end_sender(self, how, seconds):
        self._last_sender = None
        end = self.now + MAX_MESSAGE_WAIT_SECONDS
        while self._last_sender is None and self.now < end:
            self.cluster.wait(0.1)
            self._run_services()
        if (sender := self._last_sender) is not None:
            self._wait(seconds)
            self.perform((how, sender))

    def _change_key(self, kind, how):
        self.cluster.change_keys(kind)
        names = [machine.name for machine in self.truth.running]
        if how == "reload":
            for name in names:
                self.cluster.hosts[name].reload()
            return
        # Agents that have no key in common cannot talk, so a replacement restarts all at once.
        for batch in [names] if kind == "replacement" else [[name] for name in names]:
            for step in [(action, name) for action in ("stop", "start") for name in batch]:
                self.perform(step)
            self._wait(TICK_SECONDS)
