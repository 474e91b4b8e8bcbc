"""Large runs on the command line ask for huge pages."""

import subprocess
import sys

from priomon_sim.cli.huge_pages import large_heaps

MEMORY_MAP = b"""\
00400000-00800000 rw-p 00000000 fe:00 1234   /home/j\xfcrgen/my results/loss20.db
01000000-01400000 rw-p 00000000 00:00 0      [heap]
02000000-02400000 rw-p 00000000 00:00 0
03000000-03001000 rw-p 00000000 00:00 0
04000000-04400000 ---p 00000000 00:00 0
05000000-05400000 rw-p 00000000 00:00 0      [stack]
"""

PROGRAM = """
from contextlib import nullcontext
from priomon_sim.cli.huge_pages import in_huge_pages

data = b"x" * 8_000_000
with in_huge_pages(1000, nullcontext(print)) as step:
    step(7)
print(data.count(b"x"))
"""


def test_only_large_heaps_are_merged():
    assert list(large_heaps(MEMORY_MAP)) == [
        range(0x1000000, 0x1400000),
        range(0x2000000, 0x2400000),
    ]


def test_progress_is_still_shown_and_memory_keeps_its_content():
    assert subprocess.check_output([sys.executable, "-c", PROGRAM]).split() == [b"7", b"8000000"]
