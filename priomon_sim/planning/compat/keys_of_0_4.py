"""Tells whether release 0.4.0 could have read a scenario."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache

import yaml
from pydantic import BaseModel

# The keys of that release, by the class of their section. Never add one.
KEYS = """\
Axis: from points scale to values
BarabasiAlbert: allow_disconnected attach hop_latency kind role
Bernoulli: kind share
Bursts: apart base heavy kind lasts model of off on peak spread together usual
Churn: at down kind lasts leave nodes per_minute
ColumnMap: node time
Columns: columns scale
Complete: allow_disconnected hop_latency kind role
Conditions: bandwidth duplicate latency loss queue reorder
Constant: kind model value
Crash: at back_after kind nodes
Data: budget nodes
Degrade: at conditions kind lasts nodes
Detection: detector failures heartbeat indirect_probes longest_suspicion phi_threshold probe_timeout
  reconnect retransmissions suspicion tombstone
Diurnal: amplitude high low mean model noise period
Drawn: over points seed
Empirical: file kind
GilbertElliott: bad_loss good_loss kind to_bad to_good
Gossip: ageing burst datagram_limit degree fanout flushes hot period repair sealed settling step
  strategy
GraphFile: allow_disconnected edge_attributes hop_latency kind path role
Grid: allow_disconnected columns hop_latency kind role rows
InlineGraph: allow_disconnected directed edge_attributes edges hop_latency kind role vertices
Leave: at back_after kind nodes
Link: bandwidth duplicate from latency loss queue reorder to
Lognormal: kind median sigma
Measure: after alarm_within deadline every spread_every spread_origins
MetricSettings: alarm bound enabled filter floor priority scale signed silence unit
Network: bandwidth duplicate latency links loss queue reorder routers
Normal: deviation kind mean minimum
OrnsteinUhlenbeck: deviation high low mean model relaxation
Partition: at direction kind lasts nodes peers
Pause: at kind lasts nodes
Queries: after deadline from level rate targets
RandomGeometric: allow_disconnected hop_latency kind radius role
RandomRegular: allow_disconnected degree hop_latency kind role
RandomWalk: deviation high low model
Reorder: extra share
Restart: at kind nodes
Ring: allow_disconnected hop_latency kind role
Scenario: data description detection duration faults filter gossip measure metrics name network
  nodes older queries sample_every seed start sweep together topology workload
Site: bandwidth latency loss nodes upload
Sites: allow_disconnected hop_latency kind remote role
Skew: at kind nodes rate
Space: either grid latin list random zip
Star: allow_disconnected hop_latency kind role
Starve: at blocked kind lasts nodes running
Sweep: baseline either goal grid latin list random seeds skip_where time_limit zip
Synthetic: kind
Trace: columns every gaps kind path whole_file
Uniform: high kind low
WattsStrogatz: allow_disconnected degree hop_latency kind rewire role
"""


def has_later_key(value: object) -> bool:
    """Return whether a scenario, or a part of one, sets a key that 0.4.0 lacked."""
    if isinstance(value, BaseModel):
        known = _list_keys().get(type(value).__name__, [])
        return any(
            (field.alias or name) not in known or has_later_key(getattr(value, name))
            for name, field in type(value).model_fields.items()
            # A metric inherits `filter_parameters`, even if that is empty.
            if name in value.model_fields_set and getattr(value, name) != {}
        )
    if isinstance(value, Mapping):
        return any(map(has_later_key, value.values()))
    return isinstance(value, tuple) and any(map(has_later_key, value))


@cache
def _list_keys() -> dict[str, list[str]]:
    return {section: keys.split() for section, keys in yaml.safe_load(KEYS).items()}
