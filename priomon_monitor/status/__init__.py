"""The public status page and its badges, which every agent serves at /status without a password.

report.py      copies the facts that may be published out of the agent
summary.py     derives the headline, the days and the incidents from such a report
rendering.py   turns the report, and nothing else, into HTML and SVG
middleware.py  serves the result from a cache
"""
