"""TODO: say what stats is about."""
