"""Scenarios: reading and validating the YAML files, and the traces and graphs that they use."""
