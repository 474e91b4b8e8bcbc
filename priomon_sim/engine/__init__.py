"""TODO: say what engine is about."""
