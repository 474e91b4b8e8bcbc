"""Lets a test take whole agents through the steps of a history, and look at their messages."""

from collections import defaultdict
from contextlib import contextmanager

from tests.histories.cluster import HistoryCluster
from tests.histories.player import Player


class RecordingPlayer(Player):
    def __init__(self, names):
        super().__init__(names, None)
        self.messages = defaultdict(list)
        """The messages that have arrived, by channel."""

    def receive(self, channel, message):
        self.messages[channel].append(message)
        super().receive(channel, message)

    def run(self, *steps):
        for step in steps:
            self.perform(step)

    def titles(self, channel="chat"):
        return [message["title"] for message in self.messages[channel]]


@contextmanager
def playing(machines):
    """Yield a `RecordingPlayer` whose cluster is set up. No agent may raise an exception."""
    player = RecordingPlayer(machines.split())
    with HistoryCluster(player.truth, player.receive, player.log) as player.cluster:
        player.set_up()
        yield player
