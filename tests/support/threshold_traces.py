"""Plays random traces on whole agents, and compares their notifications with a reference.

The reference sees only the raw samples, and shares no code with the product. As a script, this
module prints the outcomes of the seeds FIRST to LAST, optionally at another gossip period; see
benchmarks/alerts/threshold_alerts.py.
"""

import json
import re
import sys
from random import Random
from statistics import fmean
from typing import NamedTuple

from tests.support.programs import ALERTS, Cluster
from tests.support.programs.hardware import SteadyLoad
from tests.support.programs.host import current_host

MACHINES = 3  # per cluster, each with a trace and a rule of its own
CALM_SECONDS, BUSY_SECONDS = 45, 200
MAX_DELAY_SECONDS = 8  # of a notification
RESOLVE_DELAY_SECONDS = 60
MEGABYTE = 1e6


class Case(NamedTuple):
    """A rule, the settings of its metric, and one value per second. The last value is calm."""

    rule: dict
    settings: dict
    values: list


class Outcome(NamedTuple):
    delays: dict  # of the correct notifications, by the second in which their alerts began
    false: list
    missed: list
    wrong: list  # quoted values and resolutions


def generate(seed, may_set_end=True):
    """Return a case whose values stay close to its threshold, with spikes and dips."""
    random = Random(seed)
    metric, unit = random.choice([("cpu", 1), ("network", MEGABYTE)])
    side, sign = random.choice([("above", 1), ("above", 1), ("below", -1)])
    threshold, wait = random.randint(40, 60), random.choice([0, 3, 10, 20, 40])
    rule = {"metric": metric, side: threshold * unit, "for": wait}
    rule["average"] = wait > 0 and random.random() < 0.4
    if random.random() < 0.3 and may_set_end:
        rule["resolve_at"] = (threshold - sign * random.choice([0, 2, 15])) * unit
    settings = {
        "bound": random.choice([0.5, 5, 10, 30] if metric == "cpu" else [1.1, 2, 4]),
        "priority": random.choice(["critical", "high", "medium", "low"]),
    }
    calm = 1 if side == "above" else {"cpu": 99, "network": 999}[metric]
    values = [calm] * CALM_SECONDS
    while len(values) < CALM_SECONDS + BUSY_SECONDS:
        level = threshold + sign * random.choice([-30, -12, -4, -1, -1, 1, 4, 30])
        noise, length = random.choice([0.1, 2]), random.choice([1, 3, 8, 25, 70])
        values += [level + random.uniform(-noise, noise) for _ in range(length)]
    return Case(rule, settings, [value * unit for value in (*values, calm)])


def find_alerts(case, samples):
    """Return the [start, end] of each alert in (time, value) pairs that are a second apart."""
    rule, bound, wait = case.rule, case.settings["bound"], case.rule["for"]
    sign, threshold = (1, rule["above"]) if "above" in rule else (-1, rule["below"])
    usual_end = threshold - sign * bound if rule["metric"] == "cpu" else threshold / bound**sign
    alerts, values = [], []
    for time, value in samples:
        values.append(value)
        judged = [fmean(values[-wait:])] if rule.get("average") else values[-wait - 1 :]
        if alerts and alerts[-1][1] is None:
            if sign * judged[-1] <= sign * rule.get("resolve_at", usual_end):
                alerts[-1][1] = time
        elif all(sign * each >= sign * threshold for each in judged):
            alerts.append([time, None])
    return alerts


def play(cases, period=1):
    """Run a machine for each named case. Return their timed samples and notifications."""
    samples, notifications = {name: [] for name in cases}, {name: [] for name in cases}
    rules = {
        f"rule_{name}": case.rule | {"for": f"{case.rule['for']}s", "nodes": name}
        for name, case in cases.items()
    }
    with Cluster(ALERTS, alerts=rules, period=period, sample_every=1) as cluster:
        receive = cluster.channel.receive

        def read(*_):
            name, now = current_host.get().name, cluster.loop.now
            rule, _, values = cases[name]
            value = values[min(int(now), len(values) - 1)]
            samples[name].append((now, value))
            return {"cpu": 12.0, "network": 2e5, rule["metric"]: value}

        async def record(message, is_current):
            answer = await receive(message, is_current)
            for alert in message["alerts"]:
                notifications[alert["node"]].append((cluster.loop.now, alert))
            return answer

        cluster.replace(SteadyLoad, "read", read)
        cluster.channel.receive = record
        cluster.random.seed(" ".join(cases))
        for name, case in cases.items():
            cluster.start(name, metrics={case.rule["metric"]: case.settings})
        cluster.wait(max(len(case.values) + case.rule["for"] for case in cases.values()))
        for _ in range(80):
            cluster.wait(MAX_DELAY_SECONDS)
            if not any(map(is_open, notifications.values())):
                break
    return samples, notifications


def is_open(notifications):
    return bool(notifications) and notifications[-1][1]["state"] == "firing"


def compare(cases, period=1):
    """Play cases, given by seed, in one cluster. Return the `Outcome` of each."""
    named = {f"n{seed}": case for seed, case in cases.items()}
    samples, notifications = play(named, period)
    return [judge(case, samples[name], notifications[name]) for name, case in named.items()]


def judge(case, samples, notifications):
    alerts = find_alerts(case, samples)
    outcome = Outcome({}, [], [], [])
    for time, alert in notifications:
        label = f"{time:.0f} s: {alert['text']}"
        if alert["state"] == "resolved":
            decided = time - MAX_DELAY_SECONDS
            if any(start < decided and time < end + RESOLVE_DELAY_SECONDS for start, end in alerts):
                outcome.wrong.append(label)
            continue
        if starts := [start for start, _ in alerts if 0 <= time - start <= MAX_DELAY_SECONDS]:
            outcome.delays[int(starts[0])] = time - starts[0]
        elif not any(start <= time <= end for start, end in alerts):  # or it counts as missed
            outcome.false.append(label)
        value, threshold = map(float, re.findall(r"([\d.]+)(?:%| MB/s)", alert["text"]))
        if value < threshold if "above" in case.rule else value > threshold:
            outcome.wrong.append(label)
    for start, _ in alerts:
        if not is_open([each for each in notifications if each[0] <= start + MAX_DELAY_SECONDS]):
            outcome.missed.append(f"{start:.0f} s")
    if is_open(notifications):
        outcome.wrong.append("never resolved")
    return outcome


if __name__ == "__main__":
    first, last, *period = map(int, sys.argv[1:])
    for start in range(first, last + 1, MACHINES):
        seeds = range(start, min(start + MACHINES, last + 1))
        # Earlier releases have no `resolve_at`.
        cases = {seed: generate(seed, may_set_end=False) for seed in seeds}
        for outcome in compare(cases, *period):
            print(json.dumps(outcome._asdict()), flush=True)
