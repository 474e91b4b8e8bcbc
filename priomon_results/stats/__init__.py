"""Statistics that know nothing about gossip: quantiles, histograms and significance tests."""
