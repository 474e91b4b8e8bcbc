"""TODO: say what runner is about."""
