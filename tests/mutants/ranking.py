"""Orders the tests so that those that are most likely to catch a fault run first.

A test's score is the similarity of its words to those of the faulty function (the cosine of their
TF-IDF vectors), plus a bonus if its file is close to the faulty module. The tests with the best
scores run first, then the other relevant tests, and then the rest.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from pathlib import Path

from tests.concerning import concerning, mirror, nearest_importers
from tests.mutants.faults import Fault

TEST_FUNCTION = re.compile(r"^(?:async )?def (test_\w+).*?(?=^[^\s)]|\Z)", re.MULTILINE | re.DOTALL)
NAME_BONUS = 0.2  # in full for test_clock.py and clock.py, and in part if they share a word
IMPORTER_BONUS = 0.05
PACKAGE_BONUS = 0.05
BEST_TESTS = 24  # the number of tests that run first, whether they are relevant or not


class Ranking:
    """An index of the test functions in `sources`, which maps Python files to their text."""

    def __init__(self, sources: dict[Path, str]) -> None:
        self._sources = sources
        words = {
            (path, match[1]): _count_words(f"{path.stem} {match[0]}")
            for path, text in sources.items()
            if path.name.startswith("test_")
            for match in TEST_FUNCTION.finditer(text)
        }
        tests_with = Counter(word for counts in words.values() for word in counts)
        self._rarity = {word: math.log(1 + len(words) / n) for word, n in tests_with.items()}
        self._vectors = {test: self._to_vector(counts) for test, counts in words.items()}
        self._names = {
            path: self._to_vector(_count_words(path.stem.removeprefix("test_")))
            for path in {path for path, _ in words}
        }

    def find_relevant_tests(self, fault: Fault) -> set[str]:
        """Return the test functions in the files that `make check` runs for the faulty module."""
        files = concerning(fault.path, self._sources)
        return {f"{path.as_posix()}::{name}" for path, name in self._vectors if path in files}

    def order_tests(self, fault: Fault) -> list[str]:
        """Return all test functions as `file::name`, with the most promising one first."""
        line = fault.original.splitlines()[fault.line - 1]
        wanted = self._to_vector(_count_words(f"{fault.path.stem} {fault.context()} {line} {line}"))
        name = self._to_vector(_count_words(fault.path.stem))
        importers = nearest_importers(fault.path, self._sources)
        package = mirror(fault.path).parts[:2]

        def score(test: tuple[Path, str]) -> float:
            path = test[0]
            total = _similarity(wanted, self._vectors[test])
            total += IMPORTER_BONUS * (path in importers)
            if path.parts[:2] == package:
                total += PACKAGE_BONUS + NAME_BONUS * _similarity(name, self._names[path])
            return total

        ordered = sorted(self._vectors, key=score, reverse=True)
        ordered[BEST_TESTS:] = sorted(ordered[BEST_TESTS:], key=lambda t: t[0] not in importers)
        return [f"{path.as_posix()}::{name}" for path, name in ordered]

    def _to_vector(self, counts: Counter[str]) -> dict[str, float]:
        weights = {
            word: math.sqrt(count) * self._rarity[word]
            for word, count in counts.items()
            if word in self._rarity
        }
        length = math.hypot(*weights.values())
        return {word: weight / length for word, weight in weights.items()}


def _similarity(a: dict[str, float], b: dict[str, float]) -> float:
    return sum(a[word] * b[word] for word in a.keys() & b.keys())


def _count_words(code: str) -> Counter[str]:
    """Count the identifiers in code, and the words that they consist of."""
    words = re.findall(r"[A-Z]?[a-z]{3,}|[A-Z]{3,}", code)
    identifiers = re.findall(r"\b\w+_\w+", code)
    return Counter(word.lower().removesuffix("s") for word in words + identifiers)
