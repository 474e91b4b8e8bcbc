# An agent on each node of a Docker swarm. docs/guides/deploy.md shows how to create the two secrets.
version: "3.8"

services:
  node:
    image: priomon
    command: [run]
    hostname: "{{.Node.Hostname}}"
    environment:
      PRIOMON_BIND: 0.0.0.0:7946
      PRIOMON_HTTP: 0.0.0.0:7947
      PRIOMON_HTTP_TOKEN_FILE: /run/secrets/priomon_http_token
      PRIOMON_KEY_FILE: /run/secrets/priomon_cluster_key
      PRIOMON_LOG_FORMAT: json
      PRIOMON_SCOPE: machine  # measure the node, not the limits below
      PRIOMON_SEEDS: tasks.node  # the plain service name resolves to a load balancer
      PRIOMON_STATE_DIR: /var/lib/priomon
      PRIOMON_TAGS: guest=yes  # no alert if the agent stops cleanly
    networks: [gossip]
    ports:
      - {target: 7947, published: 7947, mode: host}
    volumes: ["state:/var/lib/priomon"]
    secrets:
      - {source: priomon_cluster_key, uid: "10001", mode: 0400}
      - {source: priomon_http_token, uid: "10001", mode: 0400}
    healthcheck: {interval: 10s}  # tasks.node lists only healthy tasks
    read_only: true
    cap_drop: [ALL]
    deploy:
      mode: global
      resources:
        limits: {memory: 384M}
      restart_policy: {condition: on-failure, delay: 5s}
      update_config: {parallelism: 1, delay: 10s}

networks:
  gossip:
    driver: overlay

volumes:
  state:

secrets:
  priomon_cluster_key: {external: true}
  priomon_http_token: {external: true}
