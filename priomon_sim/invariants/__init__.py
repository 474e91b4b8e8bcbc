"""TODO: say what invariants is about."""
