"""PrioMon's own HTTP headers, which the agent's server and its client share."""

LOCAL_TOKEN_HEADER = "priomon-local-token"  # see network/tokens.py

ERROR_CODE_HEADER = "priomon-error"  # identifies an error, so that clients need not parse its text
NO_SUCH_ROUTE = "no_such_route"
