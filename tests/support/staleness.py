"""Measures the staleness of a single snapshot."""

import numpy as np

from priomon_results.measure.staleness import Staleness, Views


def measure_staleness(versions, publications, samples, metrics, now):
    views = Views(np.array([now]), versions[None], publications.newest[None], samples[None])
    priorities = np.tile([metric.priority for metric in metrics], (len(versions), 1))
    return Staleness(views, publications, metrics, priorities)
