"""The user's own modules: their source, and the state that a run can leave in them."""
