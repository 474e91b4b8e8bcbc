"""Building, observing and storing one run, and the process pools that execute many."""
