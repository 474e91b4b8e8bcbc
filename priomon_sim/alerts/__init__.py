"""Runs the agents' alerting on simulated nodes, and judges their notifications."""
