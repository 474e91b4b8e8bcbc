"""Parameter sweeps: many runs of variants of one scenario."""
