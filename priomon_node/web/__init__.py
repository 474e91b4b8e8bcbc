"""What an agent answers over HTTP: the API, the page, and Prometheus."""

ERROR_CODE_HEADER = "priomon-error"  # names the kind of an error, for programs
NO_SUCH_ROUTE = "no_such_route"
