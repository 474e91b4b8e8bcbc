"""Formats machines as styled text, for the terminal and for the text version of the page."""
