"""Lists the features. They start in this order, so each can use those before it."""

from priomon_monitor import (
    alerts,
    checks,
    configuration,
    health,
    heartbeats,
    history,
    metrics,
    overview,
    page,
    recording,
    renaming,
    settings,
    status,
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
    recording.FEATURE,
    renaming.FEATURE,
    overview.FEATURE,
    page.FEATURE,
    status.FEATURE,
    top.FEATURE,
)
