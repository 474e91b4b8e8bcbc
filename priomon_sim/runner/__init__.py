"""One run. Start reading at simulate.py."""
