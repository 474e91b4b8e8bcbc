"""A CPU load with short bursts or dips, and its exact values."""

from typing import NamedTuple

EVERY = 13.1  # s; the bursts meet samples and checks in ever new phases


class Bursts(NamedTuple):
    usual: float
    burst: float
    seconds: float
    alarm: float

    def value_at(self, time):
        return self.burst if time % EVERY < self.seconds else self.usual

    def integrate(self, time):
        in_bursts = time // EVERY * self.seconds + min(time % EVERY, self.seconds)
        return self.usual * time + (self.burst - self.usual) * in_bursts

    @property
    def mean(self):
        return self.integrate(EVERY) / EVERY


# The gossip period (s), and the load.
CASES = [
    (60, Bursts(5, 100, 1.5, alarm=95)),
    (10, Bursts(5, 100, 1.5, alarm=80)),
    (10, Bursts(5, 100, 0.6, alarm=50)),
    (10, Bursts(5, 100, 4, alarm=90)),
    (10, Bursts(100, 5, 0.6, alarm=70)),
    (60, Bursts(100, 5, 3, alarm=10)),
]
