"""Compares the predictions of an exported scenario with real agents."""
