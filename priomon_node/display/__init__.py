"""TODO: say what display is about."""
