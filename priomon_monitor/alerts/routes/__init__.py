"""The endpoints for alerts, rules, channels and silences."""
