"""TODO: say what shared is about."""
