description: Ten nodes for three hours.
nodes: 10
duration: 3 h
