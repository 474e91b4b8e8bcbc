# Runs a scenario once on agents in a Docker swarm, and compares it with its simulation.
# docs/guides/testbed.md shows the commands. The variables IMAGE, AGENTS and SCENARIO are optional.
# RUNS=0 starts only the agents, for your own commands.
version: "3.8"

x-container: &container
  image: ${IMAGE:-priomon}
  entrypoint: [python, -m, priomon_lab]
  networks: [gossip]
  secrets:
    - {source: priomon_cluster_key, uid: "10001", mode: 0400}
    - {source: priomon_http_token, uid: "10001", mode: 0400}
  healthcheck: {disable: true}  # the checks would delay the timers that a run measures
  cap_drop: [ALL]

services:
  agent:
    <<: *container
    command: [agent]
    hostname: "{{.Node.Hostname}}"
    environment:
      PRIOMON_BIND: 0.0.0.0:7946
      PRIOMON_HTTP: 0.0.0.0:7947
      PRIOMON_HTTP_COMMAND_TOKEN_FILE: /run/secrets/priomon_http_token
      PRIOMON_KEY_FILE: /run/secrets/priomon_cluster_key
      PRIOMON_NAME: "agent{{.Task.Slot}}"
    read_only: true
    deploy:
      replicas: ${AGENTS:-10}
      endpoint_mode: dnsrr  # the name resolves to all agents, and not to a load balancer

  run:
    <<: *container
    command:
      - cluster
      - experiment.yaml
      - --set=nodes=${AGENTS:-10}
      - --agents=agent
      - --token-file=/run/secrets/priomon_http_token
      - --network=real
      - --strict
      - --output=/var/lib/priomon/results
    configs:
      - {source: scenario, target: /priomon/experiment.yaml}
    volumes: ["results:/var/lib/priomon"]
    deploy:
      replicas: ${RUNS:-1}
      placement: {constraints: [node.role == manager]}
      restart_policy: {condition: none}  # its exit code is the verdict

networks:
  gossip:
    driver: overlay
    attachable: true  # for `docker run`

volumes:
  results:

configs:
  scenario:
    file: ${SCENARIO:-../../scenarios/live-alarms.yaml}

secrets:
  priomon_cluster_key: {external: true}
  priomon_http_token: {external: true}
