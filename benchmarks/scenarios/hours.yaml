description: Ten nodes for three hours.
defaults: agent
nodes: 10
duration: 3 h
