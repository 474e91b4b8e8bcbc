# `docker compose up` builds the image, starts ten agents and an orchestrator, runs scenarios/live-alarms.yaml, and prints a link
# to its page. The results are written to ./results. See docs/getting-started/live.md.
#
# Lines in a file .env beside this one change the defaults for all commands:
#   AGENTS=12           the number of agents
#   AGENT_CPUS=1        these two limit each agent's container, which the agent then measures instead of the host;
#   AGENT_MEMORY=512m   they are off by default, because some engines cannot set limits
#   SLOWDOWN=4          runs their clock four times slower, for many agents or a busy host
#   COMPILE=yes         compiles the simulator, which takes several minutes and helps from about 30 agents

services:
  # Creates the cluster's key and the agents' HTTP token on the first start. Each file is
  # private, so the orchestrator, which runs as another user, gets its own copy of the token.
  key:
    image: priomon-compose  # it lacks the scenarios, so it must not replace the image `priomon`
    pull_policy: build  # an image of this name in a registry would be a stranger's
    build: &build {context: ., target: program, args: {COMPILE: "${COMPILE:-}"}}
    entrypoint: [sh, -ec]
    command:
      - |
        cd /etc/priomon
        [ -s http.token ] || priomon keygen > http.token
        [ -s cluster.key ] || priomon keygen cluster.key
        chown 10001 http.token cluster.key
        chmod 600 http.token
        install --mode 600 --owner "$$(stat -c %u /results)" http.token orchestrator.token
    user: root
    healthcheck: {disable: true}
    network_mode: none
    volumes: ["secrets:/etc/priomon", "./results:/results:ro,z"]

  # An agent is on one network only, so it announces the right address even before DNS answers.
  node:
    image: priomon-compose
    pull_policy: never
    entrypoint: [python, -m, priomon_lab]
    command: [agent]
    environment:
      PRIOMON_BIND: 0.0.0.0:7946
      PRIOMON_HTTP: 0.0.0.0:7947
      PRIOMON_HTTP_COMMAND_TOKEN_FILE: /etc/priomon/http.token
      PRIOMON_KEY_FILE: /etc/priomon/cluster.key
      PRIOMON_LOG_LEVEL: warning  # so that the orchestrator's link to the results is the last line
      PRIOMON_SEEDS: node
      PRIOMON_TAGS: guest=yes  # no alert when an agent is removed
    deploy: {mode: replicated, replicas: "${AGENTS:-10}"}  # the next `up` or `run` would undo a `--scale`; podman-compose needs the mode
    cpus: ${AGENT_CPUS:-0}
    mem_limit: ${AGENT_MEMORY:-0}
    healthcheck: {disable: true}  # ten checks at once would delay the timers that a run measures
    depends_on:
      key: {condition: service_completed_successfully}
    volumes: ["secrets:/etc/priomon:ro"]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

  # Starts as root only to switch to the owner of ./results, so that this user owns the output.
  orchestrator: &orchestrator
    image: priomon-compose
    pull_policy: never
    entrypoint:
      - sh
      - -c
      - &as-owner exec setpriv --reuid "$$(stat -c %u results)" --regid "$$(stat -c %g results)" --clear-groups python -m "$$0" "$$@"
      - priomon_lab
    command: [orchestrate, scenarios/live-alarms.yaml, --http, "0.0.0.0:4000", --agents, "node:7947", --all-agents, --strict, --token-file, /etc/priomon/orchestrator.token]
    environment:
      PRIOMON_LAB_SLOWDOWN: ${SLOWDOWN:-1}
      PRIOMON_LAB_SWEEP: scenarios/live-grid.yaml
    user: root
    depends_on:
      node: {condition: service_started}  # it waits for the agents itself, and reports those that are missing
    healthcheck:
      test: [CMD, priomon, healthcheck, --url, "http://127.0.0.1:4000"]
    ports: ["127.0.0.1:4000:4000"]
    volumes:
      - secrets:/etc/priomon:ro
      - ./results:/priomon/results:z  # with SELinux, `z` lets containers use the folder
      - ./scenarios:/priomon/scenarios:ro,z
    cap_drop: [ALL]
    cap_add: [SETGID, SETUID]
    security_opt: ["no-new-privileges:true"]

  # `docker compose run --rm sweep [FILE] [OPTIONS]` runs a sweep on the agents. `up` leaves it out.
  sweep:
    <<: *orchestrator
    profiles: [sweep]
    entrypoint: [sh, -c, *as-owner, priomon_lab, sweep, --agents, "node:7947", --token-file, /etc/priomon/orchestrator.token]
    command: [scenarios/live-grid.yaml]
    healthcheck: {disable: true}
    ports: []

  # `docker compose run --rm priomon ...` runs any `priomon` command on ./results and ./scenarios.
  priomon:
    <<: *orchestrator
    profiles: [priomon]
    build: *build  # only if the image is missing
    entrypoint: [sh, -c, *as-owner, priomon]
    command: [--help]
    environment: {}
    depends_on: {}
    healthcheck: {disable: true}
    ports: []

volumes:
  secrets:
