"""Notes for scenarios that were written for earlier releases."""
