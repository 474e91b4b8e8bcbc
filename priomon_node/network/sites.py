"""Groups machines into sites by round trip and loss, and derives the network between the sites.

Probes are pooled by pair of sites, because those of two machines are too few to give their loss.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import combinations, product

from priomon_node.network.loss_groups import divide_by_loss
from priomon_node.network.round_trips import PathProbes
from priomon_node.runtime.types import Json

# Two machines share a site if their round trip is at most this factor, plus the margin, above the
# shortest that either of them has.
SITE_FACTOR = 2
SITE_MARGIN_MS = 5
SIGNIFICANT_DEVIATIONS = 3  # a smaller difference in loss may be chance
QUARTILES_IN_DEVIATIONS = 1.349  # the distance between the quartiles of a normal distribution

Site = Sequence[str]


class MeasuredNetwork:
    """The network that the probes in `paths[source][target]` reveal.

    `sites` has the machines that sent or answered a successful probe, the largest site first.
    """

    def __init__(self, paths: Mapping[str, Mapping[str, PathProbes]]) -> None:
        self._paths = {
            (source, target): path
            for source, targets in paths.items()
            for target, path in targets.items()
            if path.round_trips_ms
        }
        self._machines = sorted({name for pair in self._paths for name in pair})
        # The shortest round trips, because others may include a queue or a busy processor.
        self._distances: dict[str, dict[str, float]] = {name: {} for name in self._machines}
        for a, b in self._paths:
            shortest = min(self._pool([(a, b)]).round_trips_ms)
            self._distances[a][b] = self._distances[b][a] = shortest
        self._all = self._pool(self._paths)
        self.sites = self._find_sites()
        self.named_sites = {f"site{n}": site for n, site in enumerate(self.sites, start=1)}

    def format_settings(self, file: str, select_nodes: Callable[[Site], str]) -> Json:
        """Return the section `network` of a scenario. There must be at least one site.

        With several sites, it refers to a `file` with the text of `format_round_trips`, and
        `select_nodes` returns the selector of a site's nodes.
        """
        sites, loss = list(self.named_sites.items()), format_share(self.mean_loss())
        if len(sites) == 1:
            [site] = self.sites
            latency = _format_latency(self.round_trip_ms(site, site) / 2, self.jitter())
            return {"latency": latency, "loss": loss}
        regions: Json = {
            "file": file,
            "round_trip": True,
            "jitter": format_share(self.jitter()),
            # The first site gets the remaining nodes.
            "nodes": {name: select_nodes(site) for name, site in sites[1:]},
        }
        if self.has_uniform_loss():
            return {"loss": loss, "regions": regions}
        regions["loss"] = {
            name: {other: format_share(self.loss(site, to)) for other, to in sites[index:]}
            for index, (name, site) in enumerate(sites)
        }
        return {"regions": regions}

    def format_round_trips(self) -> str:
        """Return the milliseconds between all sites, as a matrix in CSV."""
        rows = [["milliseconds", *self.named_sites]]
        for name, site in self.named_sites.items():
            rows.append([name, *(f"{self.round_trip_ms(site, to):.2f}" for to in self.sites)])
        return "".join(",".join(row) + "\n" for row in rows)

    def round_trip_ms(self, a: Site, b: Site) -> float:
        """Return the median round trip between two sites, or within one."""
        round_trips = self._pool(product(a, b)).round_trips_ms
        if not round_trips and a == b:  # a single machine, whose site is assumed to be like others
            local_pairs = (pair for site in self.sites for pair in combinations(site, 2))
            round_trips = self._pool(local_pairs).round_trips_ms
        return _quantile(round_trips, 0.5) if round_trips else self._distance(a[0], b[0])

    def jitter(self) -> float:
        """Return the standard deviation of a one-way delay as a share of it, at most 1.

        It is that of the slowest pair of sites, which matters most. Outliers have no effect.
        """
        pools = [self._pool(product(a, b)).round_trips_ms for a, b in product(self.sites, repeat=2)]
        slowest = max(filter(None, pools), key=lambda pool: _quantile(pool, 0.5))
        low, median, high = (_quantile(slowest, share) for share in (0.25, 0.5, 0.75))
        deviation = (high - low) / QUARTILES_IN_DEVIATIONS
        return min(1.0, math.sqrt(2) * deviation / median) if median else 0.0

    @property
    def counted_probes(self) -> int:
        """The number of probes on which the loss is based."""
        return self._all.counted

    def mean_loss(self) -> float:
        """Return the one-way loss of all probes."""
        return _one_way_loss(self._all)

    def loss(self, a: Site, b: Site) -> float:
        """Return the one-way loss between two sites or within one, or else the mean loss."""
        pool = self._pool(product(a, b))
        return _one_way_loss(pool if pool.counted else self._all)

    def has_uniform_loss(self) -> bool:
        """Return whether chance explains the differences in loss between the pairs of sites."""
        share = self._all.lost / max(1, self._all.counted)
        for a, b in product(self.sites, repeat=2):
            _, counted, lost = self._pool(product(a, b))
            deviation = math.sqrt(counted * share * (1 - share))
            if abs(lost - counted * share) > 1 + SIGNIFICANT_DEVIATIONS * deviation:
                return False
        return True

    def _pool(self, pairs: Iterable[tuple[str, str]]) -> PathProbes:
        """Combine the probes between these pairs of machines, in both directions."""
        directions = {direction for a, b in pairs for direction in ((a, b), (b, a))}
        paths = [self._paths[direction] for direction in directions if direction in self._paths]
        return PathProbes(
            sorted(each for path in paths for each in path.round_trips_ms),
            sum(path.counted for path in paths),
            sum(path.lost for path in paths),
        )

    def _distance(self, a: str, b: str) -> float:
        """Return the shortest round trip, or else a lower limit from the triangle inequality."""
        from_a, from_b = self._distances[a], self._distances[b]
        if b in from_a:
            return from_a[b]
        gaps = [abs(from_a[third] - from_b[third]) for third in from_a.keys() & from_b.keys()]
        return max([self._all.round_trips_ms[0], *gaps])

    def _find_sites(self) -> list[list[str]]:
        nearest = {
            a: min(self._distance(a, b) for b in self._machines if b != a) for a in self._machines
        }

        def is_near(a: str, b: str) -> bool:
            limit = SITE_FACTOR * min(nearest[a], nearest[b]) + SITE_MARGIN_MS
            return self._distance(a, b) <= limit

        sites: list[list[str]] = []
        for name in self._machines:
            for site in sites:
                if 2 * sum(is_near(name, member) for member in site) >= len(site):
                    site.append(name)
                    break
            else:
                sites.append([name])
        return sorted(divide_by_loss(sites, self._paths), key=len, reverse=True)


def format_share(share: float) -> str:
    """Format a fraction as a percentage for a scenario."""
    return f"{round(100 * share, 2):g}%"


def _format_latency(median_ms: float, jitter: float) -> Json | str:
    median = f"{round(median_ms, 3):g} ms"
    sigma = round(math.sqrt(math.log1p(jitter**2)), 2)
    return {"kind": "lognormal", "median": median, "sigma": sigma} if sigma else median


def _quantile(ascending: Sequence[float], share: float) -> float:
    return ascending[int(share * len(ascending))]


def _one_way_loss(probes: PathProbes) -> float:
    """Return the loss in each direction, assuming that both have the same."""
    return 1 - math.sqrt(1 - probes.lost / max(1, probes.counted))
