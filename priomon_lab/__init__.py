"""Runs experiments with real agents and compares them with their simulation."""

import priomon_core as priomon_core  # installs the import hooks for the paths of earlier releases
