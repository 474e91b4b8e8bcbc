"""TODO: say what network is about."""
