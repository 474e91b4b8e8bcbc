"""Records the running cluster as a scenario for the simulator: `priomon export --scenario`.

In agents:

    service.py   starts and discards recorders, as an admin's requests come and go
    requests.py  spreads such a request to the machines
    routes.py    accepts requests, and fetches the recordings from the machines
    recorder.py  records one machine, with round_trips.py and traffic.py
    result.py    the recording of one machine

In the command:

    command.py   waits for the recordings, and writes the folder
    sites.py     derives the sites, and their latency and loss
    settings.py  derives the settings and metrics
    scenario.py  formats the files
"""

DEFAULT_SECONDS = 600
MIN_SECONDS = 5
MAX_SECONDS = 3600
