# yaml-language-server: $schema=schema.json
# Traffic and lag of agents in containers. They measure their real machine, so there is no workload.
# On Compose, put AGENTS=20 into the file .env. docs/getting-started/live.md shows how to load one container.
description: Twenty nodes, run by real agents that measure their machine.
seed: 1
nodes: 20
duration: 90 s

gossip:
  strategy: tree

metrics:
  cpu: {alarm: 80}
  memory: {alarm: 80}
