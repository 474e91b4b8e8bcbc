# The agent's image with iptables, for docker-compose.loss.yml. Build the agent's first.
FROM priomon-compose
USER root
RUN apt-get update && apt-get install --yes --no-install-recommends iptables && rm -rf /var/lib/apt/lists/*
