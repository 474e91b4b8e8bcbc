"""What every part of a running agent needs: logs, clocks, worker threads and supervised tasks."""
