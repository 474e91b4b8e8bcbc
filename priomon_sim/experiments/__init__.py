"""The parts that the command adds around its runs: baselines, the twin, and the output folder."""
