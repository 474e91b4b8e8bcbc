"""Shorthands for tests that add checks and read their results."""

from priomon_monitor.checks.definitions import parse_definition
from tests.support.editing import put_check
from tests.support.programs import CHECKS, Cluster


class CheckingCluster(Cluster):
    def __init__(self, features=CHECKS):
        super().__init__(features)

    def call(self, function, *arguments):
        """Call a function in the agent that has `any_service`."""
        return self.running[0].call(function, *arguments)

    @property
    def any_service(self):
        return self.running[0].checks

    def add_check(self, name, is_public=True, **fields):
        """Add a check of a new site, and return the site."""
        site = self.internet.add_site(f"{name}.example", is_public)
        fields = {"target": f"https://{name}.example/", "every": "30s", **fields}
        self.call(put_check, self.any_service.catalog, parse_definition(fields, name))
        return site

    def row(self, name, observer=None):
        service = self.any_service if observer is None else self[observer].checks
        return service.row(name)

    def probers(self, name):
        """Return the machines that are assigned to a check."""
        return [result["node"] for result in self.row(name)["results"]]

    @property
    def check_alerts(self):
        """The titles of all notified alerts that are not about machines."""
        return [part["title"] for part in self.channel.alerts if not part["node"]]
