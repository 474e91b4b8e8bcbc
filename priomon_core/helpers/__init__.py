"""General helpers, which know nothing of the protocol. The other packages use them too."""
