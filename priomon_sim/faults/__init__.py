"""The building blocks of faults: actions, target selectors and clock skew."""
