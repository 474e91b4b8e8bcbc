# yaml-language-server: $schema=schema.json
# Traffic and lag of agents in containers. They measure their real machine, so there is no workload.
#   echo AGENTS=20 >> .env && docker compose up --detach --no-recreate
description: Twenty nodes, run by real agents that measure their machine.
seed: 1
nodes: 20
duration: 90 s

gossip:
  strategy: tree
  sealed: true            # agents with a key encrypt, which adds 33 B to every datagram

detection:
  detector: swim
