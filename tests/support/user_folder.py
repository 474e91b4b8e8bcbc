"""A folder with a user's modules."""

import sys
from importlib import invalidate_caches
from textwrap import dedent

from priomon_sim.user_code import copies
from priomon_sim.user_code.loading import unload

PROTOCOL = """
import priomon_sim as sim
{top}

class Study(sim.Protocol):
    has_replica = False
    disk = []

    def begin(self, peers):
        if self.me == 0 and not hasattr(self, "has_begun"):
            self.has_begun = True
            {before}
            self.record_value("answer", {answer})
"""


class UserFolder:
    """Writes modules into `path`, and forgets that they were imported."""

    def __init__(self, path):
        self.path = path
        self._packages = set()

    def write(self, name, text):
        """Write a file, and create its folder."""
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(dedent(text))
        self._packages.add(name.partition("/")[0].removesuffix(".py"))
        invalidate_caches()

    def write_protocol(self, answer, top="", before=""):
        """Write `study:Study`, which records the expression `answer` once."""
        self.write("study.py", PROTOCOL.format(top=top, before=before, answer=answer))

    def forget(self):
        """Unload the modules, as if the process had ended."""
        unload([name for name in sys.modules if name.partition(".")[0] in self._packages])
        sys.meta_path[:] = [each for each in sys.meta_path if type(each) is not copies._Finder]
