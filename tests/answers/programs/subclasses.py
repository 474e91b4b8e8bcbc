"""Subclasses of the protocol library: one for each public method, and some that change results."""

from inspect import isfunction

from asking import ask

import priomon_sim as sim
from priomon_sim import protocols
from priomon_sim.protocols import Flood, GossipSub


class HonestOnly(Flood):
    def received(self, peer, message):
        if self.me % 4 != 3:
            super().received(peer, message)

    def measure_cluster(self, reports):
        super().measure_cluster({node: reports[node] for node in reports if node % 4 != 3})


class ReportsItselfAbsent(HonestOnly):
    measure_cluster = Flood.measure_cluster

    def measure(self):
        return (1e6, []) if self.me % 4 == 3 else super().measure()


class ReportsNoDuplicates(Flood):
    def measure(self):
        started, arrivals = super().measure()
        return started, sorted(set(arrivals))


class ReportsMore(Flood):
    def measure(self):
        return super().measure(), len(self.seen)

    def measure_cluster(self, reports):
        super().measure_cluster({node: report for node, (report, _) in reports.items()})


class CatchesDuplicates(GossipSub):
    def on_payload(self, peer, number, hops):
        if number not in self.seen:
            return super().on_payload(peer, number, hops)
        return self.arrivals.append(number)


class OneHop(Flood):
    def on_payload(self, peer, number, hops):
        self.arrivals.append(number)
        self.seen.setdefault(number, hops)
        if not hops:
            self.forward(number, peer)


class ReadsCopies(Flood):
    def measure_cluster(self, reports):
        super().measure_cluster(reports)
        self.record_value("pending", sum(each.total() for each in self.copies.values()))


def add_one(library_class):
    """Return a subclass that overrides the methods for measures, with their first signatures."""

    class AddsOne(library_class):
        def record_value(self, name, value, unit=""):
            super().record_value(name, value + 1, unit)

        def record_distribution(self, name, values, unit="", *, snapshot=False):
            super().record_distribution(f"own {name}", values, unit, snapshot=snapshot)

        def count_event(self, name, amount=1, unit=""):
            super().count_event(name, amount + 1, unit)

    return AddsOne


def count_calls(library_class):
    """Return a subclass that overrides each public method, and counts its calls by arguments."""

    def override(name):
        def method(self, *arguments, **named):
            self.count_event(f"{name} with {len(arguments)} {sorted(named)}")
            return getattr(library_class, name)(self, *arguments, **named)

        return method

    names = {
        name
        for base in library_class.__mro__
        if base.__module__.startswith(protocols.__name__)
        for name, member in vars(base).items()
        if isfunction(member) and not name.startswith("_")
    }
    # The number of calls of `age_of` is no result, because it only computes a value.
    return type("Counts", (library_class,), {name: override(name) for name in names - {"age_of"}})


def measure(protocol):
    globals()["Current"] = protocol
    run = sim.run(
        nodes=16,
        duration="12.5 s",
        topology={"kind": "random-regular", "degree": 4},
        gossip={"strategy": "__main__:Current"},
        quiet=True,
    )
    return {
        name: round(each.get("mean", each.get("total")), 6)
        for name, each in run.custom_measures.items()
    }


for name in protocols.__all__:
    ask(f"calls of {name}", measure, count_calls(getattr(protocols, name)))
    ask(f"own measures of {name}", measure, add_one(getattr(protocols, name)))
for protocol in (
    *(HonestOnly, ReportsItselfAbsent, ReportsNoDuplicates, ReportsMore),
    *(CatchesDuplicates, OneHop, ReadsCopies),
):
    ask(protocol.__name__, measure, protocol)
