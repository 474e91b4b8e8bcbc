"""Other processes that compute runs."""
