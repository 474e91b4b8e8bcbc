"""Seeds the random number generators of the user's code for one run, and restores them after it."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import numpy as np


def is_generator(value: object) -> bool:
    """Return whether a value is a generator of Python or numpy that can be seeded."""
    kinds = random.Random, np.random.Generator, np.random.RandomState, np.random.BitGenerator
    return isinstance(value, kinds) and not isinstance(value, random.SystemRandom)


@contextmanager
def seeded(generator: Any, seed: int, name: str) -> Iterator[None]:
    """Give a generator numbers that depend only on a run's seed and on the generator's name."""
    number = random.Random(f"{seed} {name}").getrandbits(128)
    with ExitStack() as stack:
        if isinstance(generator, random.Random):
            stack.callback(generator.setstate, generator.getstate())
            generator.seed(number)
        elif isinstance(generator, np.random.RandomState):
            state: Any = generator.get_state(legacy=False)
            stack.callback(generator.set_state, state)
            generator.set_state(getattr(np.random, state["bit_generator"])(number).state)
        else:
            bits = getattr(generator, "bit_generator", generator)
            stack.callback(setattr, bits, "state", bits.state)
            # Unlike assigning a state, this also reseeds the generators that `spawn` returns.
            stack.callback(bits.__init__, bits.seed_seq)
            bits.__init__(number)
        yield


@contextmanager
def seeded_globally(seed: int) -> Iterator[None]:
    """Seed the functions of the modules `random` and `numpy.random`."""
    with ExitStack() as stack:
        stack.callback(random.setstate, random.getstate())
        stack.callback(np.random.set_state, np.random.get_state())
        random.seed(seed)
        np.random.seed(random.getrandbits(32))
        yield
