"""Lists what the features add to the command line. assembly.py runs them in an agent."""

from priomon_monitor import (
    alerts,
    checks,
    configuration,
    health,
    heartbeats,
    history,
    metrics,
    page,
    renaming,
    settings,
    top,
)

FEATURES = (
    history.FEATURE,
    alerts.FEATURE,
    checks.FEATURE,
    heartbeats.FEATURE,
    health.FEATURE,
    settings.FEATURE,
    metrics.FEATURE,
    configuration.FEATURE,
    renaming.FEATURE,
    page.FEATURE,
    top.FEATURE,
)
