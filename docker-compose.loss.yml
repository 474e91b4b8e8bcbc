# Drops 20% of the gossip that arrives at each node with iptables, as an independent check of the
# simulator's link model. Its image is based on the agent's, so build that first:
#   docker compose build key
#   docker compose -f docker-compose.yml -f docker-compose.loss.yml up --build

services:
  node:
    image: priomon-loss
    build: deploy/loss
    entrypoint:
      - sh
      - -c
      - >
        iptables --append INPUT --protocol udp --dport 7946 --match statistic --mode random --probability 0.2 --jump DROP &&
        exec setpriv --reuid 10001 --regid 10001 --clear-groups python -m priomon_lab "$$@"
      - node
    user: root
    cap_add: [NET_ADMIN, SETGID, SETUID]

  # With `--network real`, the agents measure the loss, and the simulation gets that.
  orchestrator:
    command: [orchestrate, scenarios/live10.yaml, --http, "0.0.0.0:4000", --agents, "node:7947", --all-agents, --network, real, --strict, --token-file, /etc/priomon/orchestrator.token]
    environment: {PRIOMON_LAB_SLOWDOWN: 1}  # a real network cannot be slowed
