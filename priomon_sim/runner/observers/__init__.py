"""The optional parts of a run. Each is a `RunObserver`."""
