"""A fake host for the health collectors, with files in a directory and scripted commands."""

from pathlib import Path

from priomon_monitor.health.inspection.host import Host, NotFoundError
from priomon_monitor.health.inspection.items import Activity, Item, State
from priomon_monitor.health.inspection.readings_file import READINGS
from priomon_monitor.health.inspection.runner import inspect_host

BOOTED = 1_800_000_000.0


def item(kind, name, state="ok", predicate="is running", damage=0):
    """Return an item as a collector would."""
    return Item(kind, name, State(state), f"{name} {predicate}.", damage)


def container(name, activity="running"):
    """Return a healthy container as the collector would."""
    return item("container", name, "ok", f"is {activity}")._replace(activity=Activity(activity))


class FakeHost(Host):
    """A fake host with a virtual clock.

    `programs` maps each command name to a function that receives the command's arguments.
    `responses` maps a socket file name and a request target to parsed JSON or an exception.
    """

    def __init__(self, root):
        super().__init__({}, root)
        self.now = BOOTED + 30 * 86400
        self.programs = {}
        self.responses = {}
        self.commands = []
        self.unread_kinds = frozenset()
        self._readings = {}

    def write(self, path, text=""):
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, "utf-8")

    def inspect(self, after=0):
        """Advance the clock, run all collectors, and return states and reasons by item name."""
        self.now += after
        self.commands.clear()
        items, readings, self.unread_kinds = inspect_host(self, self._readings)
        self._readings = READINGS.read(READINGS.write({"readings": readings}).encode())
        return {item.name: (item.state, item.reason) for item in items}

    def unix_time(self):
        return self.now

    def monotonic_time(self):
        return self.now - BOOTED

    def sleep(self, seconds):
        self.now += seconds

    def find_program(self, name):
        return Path("/usr/bin", name) if name in self.programs else None

    def run(self, name, *arguments):
        if name not in self.programs:
            return super().run(name, *arguments)  # raises "not installed"
        self.commands.append(" ".join([name, *arguments]))
        return self.programs[name](*arguments)

    def get_json(self, socket_path, target):
        response = self.responses.get((socket_path.name, target), NotFoundError("HTTP 404"))
        if isinstance(response, Exception):
            raise response
        return response
