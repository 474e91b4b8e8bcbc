"""Logs, clocks, worker threads and supervised tasks, which all parts of an agent use."""
