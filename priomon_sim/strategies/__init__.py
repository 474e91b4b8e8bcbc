"""Strategies that only the simulator can run, because their messages have no wire format."""
