"""The clients of an agent's HTTP API: for commands, for `import priomon`, and for other agents."""
