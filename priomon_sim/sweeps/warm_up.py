"""Imported only by the fork server, to do once what each of its forks would otherwise repeat."""

import gc
from pathlib import Path

import numpy.ma  # noqa: F401  # numpy imports it late, for the curves of custom measures

from priomon_results.sweep.store import Point
from priomon_sim.scenario.yaml_source import Location, Source
from priomon_sim.sweeps import isolation  # noqa: F401
from priomon_sim.sweeps.plan import BaseScenario
from priomon_sim.sweeps.worker import run_point

for _strategy in ("tree", "priomon_sim.protocols:PushSumNode"):
    _settings = {"nodes": 2, "duration": "1 s", "gossip": {"strategy": _strategy}}
    _base = BaseScenario(Source(_settings, {}, {(): Location("settings")}), Path())
    run_point(_base, Point(0, 0, {}, {}))
gc.freeze()  # a fork that looked at these objects would copy their pages
