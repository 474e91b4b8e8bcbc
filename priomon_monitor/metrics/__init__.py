"""The section `metrics`, which agents follow in `priomon_node.cluster.metric_settings`."""

from priomon_node.features import Feature

FEATURE = Feature(sections=("priomon_monitor.metrics.section:MetricSection",))
