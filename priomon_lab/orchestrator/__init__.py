"""Runs scenarios on real agents, simulates them, and shows both in a web UI."""
