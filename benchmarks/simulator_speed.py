"""Compare the processor time of `bench exchange` and of loss20 with another checkout's.

The other checkout must be compiled and have its own .venv. Both run its scenarios/loss20.yaml, so
that they take the same measurements.

    python benchmarks/simulator_speed.py ../priomon-0.2.0 [REPEATS]
"""

import resource
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

HERE = Path(__file__).parent.parent


def processor_seconds(checkout: Path, arguments: list[str]) -> float:
    """Run the simulator of a checkout and return the processor time of the whole command."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(
        [checkout / ".venv/bin/python", "-m", "priomon_sim", *arguments],
        cwd=checkout,
        check=True,
        stdout=subprocess.DEVNULL,
    )
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def compare(other: Path, arguments: list[str], repeats: int) -> None:
    """Run a command in both checkouts in turn, and print the best times and their ratio."""
    times: dict[Path, list[float]] = {other: [], HERE: []}
    for _ in range(repeats):
        for checkout, seconds in times.items():
            with TemporaryDirectory() as folder:
                command = [word.format(output=folder) for word in arguments]
                seconds.append(processor_seconds(checkout, command))
    theirs, ours = min(times[other]), min(times[HERE])
    print(
        f"{' '.join(arguments[:2])}: {theirs:.2f} s there, {ours:.2f} s here, "
        f"ratio {ours / theirs:.2f}"
    )


if __name__ == "__main__":
    repeats = int(sys.argv[2]) if len(sys.argv) > 2 else 3
    other = Path(sys.argv[1]).resolve()
    compare(other, ["bench", "exchange"], repeats)
    scenario = str(other / "scenarios/loss20.yaml")
    compare(other, ["run", scenario, "--quiet", "-o", "{output}"], repeats)
