"""Implements the lab's command line. `main` is the entry point; other modules are commands."""
