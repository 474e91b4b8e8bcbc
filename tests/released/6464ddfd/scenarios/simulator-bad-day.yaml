# bad-day.yaml
defaults: agent
nodes: 40
duration: 60 s
start: known
faults:
  - {kind: crash, at: 10 s, nodes: node07, back_after: 30 s}
  - {kind: partition, at: 15 s, lasts: 10 s, nodes: 20%}
