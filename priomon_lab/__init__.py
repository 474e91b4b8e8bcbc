"""Experiments with real agents beside their simulation, in the same tables as simulated runs."""

import priomon_core as priomon_core  # installs the import hooks for the paths of earlier releases
