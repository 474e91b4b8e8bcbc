"""Measure how much seven slow or dead peers delay a transfer to a fast one.

python -m benchmarks.simulator.slow_peers
"""

from benchmarks.tables import format_table
from tests.support.slow_peers import CASES, measure_slowdown

if __name__ == "__main__":
    rows = [
        [case, *(f"{measure_slowdown(case, tcp):.2f}" for tcp in (False, True))] for case in CASES
    ]
    print(format_table(["The seven others", "Default", "`tcp: true`"], rows))
