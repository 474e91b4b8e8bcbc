"""The files that an agent keeps across restarts. directory.py lists them."""
