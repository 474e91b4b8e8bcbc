"""TODO: say what measure is about."""
