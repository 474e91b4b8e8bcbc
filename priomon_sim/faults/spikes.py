"""The samples that a `spike` fault replaces, for simulated nodes and real agents alike."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SpikedSamples:
    """A node's samples from number `first` to before `end`, in which a metric has `value`.

    Counting samples instead of time gives an agent and its simulation exactly the same values.
    """

    node: int
    metric: int
    value: float
    first: int
    end: int
