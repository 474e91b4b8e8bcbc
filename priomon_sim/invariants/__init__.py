"""Invariant checkers for the protocol, and the fuzzers that search for violations."""
