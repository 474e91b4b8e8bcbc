"""Valid lines of a scenario, from which error messages take their examples."""

import re
from collections.abc import Iterator
from functools import cache
from typing import Any

import yaml

from priomon_sim.scenario.yaml_source import Source, YamlPath

# Of several lines that fit equally well, the first is shown. A comment has synonyms of the kind.
LINES = """\
nodes: 50
duration: 60 s
sample_every: 1 s
alarm_every: 250 ms
data: 10 MB/month
groups: {office: {count: 4}, shops: {count: 12, latency: 80 ms, loss: 3%, reaches: office}}
gossip: {period: 1 s, fanout: 2}
detection: {detector: swim}
measure: {after: 10 s}
queries: {rate: 1}
plots: {mine: {y: accuracy}}
metrics: {cpu: {priority: critical, bound: 2, alarm: 90}}
network: {latency: 20 ms, loss: 5%, bandwidth: 1 Mbit/s}
network: {latency: {kind: uniform, low: 10 ms, high: 100 ms}}
network: {latency: {kind: normal, mean: 50 ms, deviation: 10 ms}}
network: {latency: {kind: lognormal, median: 30 ms, sigma: 0.5}}
network: {loss: {kind: bursts, lasts: 2 s, apart: 30 s}}
network: {loss: {kind: gilbert-elliott, to_bad: 1%, to_good: 20%}}
network: {bandwidth: 1 Mbit/s, queue: 64 kB}
network: {regions: {file: latencies.csv, nodes: {europe: 40%}}}
network: {reorder: {share: 5%, extra: 50 ms}}
network: {links: [{from: node0, to: node1, latency: 200 ms}]}
network: {groups: [{nodes: 20%, bandwidth: 64 kbit/s}]}
topology: {kind: ring}
topology: {kind: star}
topology: {kind: grid}
topology: {kind: complete}  # full mesh
topology: {kind: random-regular, degree: 4}
topology: {kind: watts-strogatz, degree: 4, rewire: 10%}  # small world
topology: {kind: barabasi-albert, attach: 2}  # scale free
topology: {kind: random-geometric}
topology: {kind: sites, remote: [{nodes: 5, latency: 40 ms, bandwidth: 1 Mbit/s}]}  # regions
workload: {kind: synthetic, cpu: {model: random-walk, deviation: 2}}
workload: {kind: synthetic, cpu: {model: constant, value: 10}}  # idle
workload: {kind: synthetic, cpu: {model: ornstein-uhlenbeck, mean: 30, deviation: 10}}
workload: {kind: synthetic, cpu: {model: diurnal, mean: 40, amplitude: 20}}
workload: {kind: synthetic, cpu: {model: bursts, base: 10, peak: 90}}  # busy
workload: {kind: trace, path: recording.csv}
faults: [{at: 10 s, kind: crash, nodes: 1}]
faults: [{at: 10 s, kind: crash, nodes: 1, back_after: 20 s}]  # recover
faults: [{at: 10 s, kind: join, nodes: 1}]  # add scale
faults: [{at: 10 s, kind: leave, nodes: 1}]
faults: [{at: 20 s, kind: restart, nodes: down}, {at: 10 s, kind: crash, nodes: 1}]
faults: [{at: 10 s, kind: pause, nodes: 1, lasts: 5 s}]
faults: [{at: 10 s, kind: starve, nodes: 1, blocked: 2 s, running: 100 ms}]
faults: [{at: 10 s, kind: partition, nodes: 50%, lasts: 20 s}]  # disconnect heal split link
faults: [{at: 10 s, kind: degrade, nodes: all, lasts: 20 s, conditions: {loss: 30%}}]  # slow
faults: [{at: 10 s, kind: churn, per_minute: 2}]
faults: [{at: 10 s, kind: skew, nodes: 1, rate: 1.1}]
faults: [{at: 10 s, kind: spike, nodes: 1, metric: cpu, value: 99, lasts: 5 s}]  # alarm
sweep: {grid: {gossip.fanout: [1, 2, 3]}, seeds: 6}
sweep: {grid: {network.loss: {from: 0%, to: 40%, points: 5}}}
""".splitlines()
TAG = re.compile(r"\b(?:kind|model): ([\w-]+)|# (.*)")


def find_example(path: YamlPath, written: object) -> dict[str, Any]:
    """Return the example that best shows the setting at `path`, or {} if its section has none.

    `written` is what the user wrote there. An example of a kind that it names comes first.
    """
    words = _split_words(written)

    def rank(line: str) -> tuple[int, int, int, int]:
        depth = max(count_common_steps(path, each) for each in _list_paths(line))
        tags = len(words & _split_words(TAG.findall(line)))
        return min(depth, 2), tags, depth, len(words & _split_words(line))

    section = [line for line in LINES if line.startswith(f"{path[0]}:")]
    return yaml.safe_load(max(section, key=rank)) if section else {}


def correct_kind(path: YamlPath, written: dict[str, Any]) -> dict[str, Any]:
    """Return a section with the kind at `path` that its words suggest. Raises `LookupError`."""
    example = Source(find_example(path, written))
    section = example.value_at(tuple(0 if isinstance(step, int) else step for step in path[:-1]))
    kind = section[path[-1]]
    names = [TAG.findall(line) for line in LINES if f"{path[-1]}: {kind}" in line]
    # The keys of an unrelated kind would mislead.
    if not _split_words(written) & _split_words(names):
        raise LookupError(path)
    return written | {str(path[-1]): kind}


def count_common_steps(first: YamlPath, second: YamlPath) -> int:
    """Return the length of the common start of two paths. All indexes of lists count as equal."""
    count = 0
    for a, b in zip(first, second, strict=False):
        if a != b and not (isinstance(a, int) and isinstance(b, int)):
            break
        count += 1
    return count


def walk_paths(value: object, path: YamlPath = ()) -> Iterator[YamlPath]:
    """Yield the path of everything inside a parsed YAML value."""
    if isinstance(value, (dict, list)):
        for step, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield (*path, step)
            yield from walk_paths(item, (*path, step))


def list_example_paths() -> list[YamlPath]:
    """Return the paths of all settings in the examples, except those under a group's name."""
    paths = [path for line in LINES for path in _list_paths(line)]
    return [path for path in paths if path[0] != "groups" or len(path) == 1]


@cache
def _list_paths(line: str) -> list[YamlPath]:
    return list(walk_paths(yaml.safe_load(line)))


def _split_words(value: object) -> set[str]:
    return set(re.findall("[a-z]{2,}", str(value).lower()))
