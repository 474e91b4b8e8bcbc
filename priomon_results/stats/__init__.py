"""General-purpose statistics: quantiles, histograms and significance tests."""
