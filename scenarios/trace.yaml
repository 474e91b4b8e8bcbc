# yaml-language-server: $schema=schema.json
# Replays a recording, with an explicit mapping from columns to metrics. To record your own machine, run
# `python -m priomon_lab record`.
description: 20 nodes that replay one recorded machine, each from a random offset.
nodes: 20
duration: 5 min

# As agents with a key have it.

start: known              # the nodes already know each other's first values

workload:
  kind: trace
  path: traces/workstation.csv.gz       # .csv or .csv.gz, relative to this file
  every: recorded                       # how long a row lasts; a duration such as 5 s changes the speed
  gaps: hold                            # fill missing cells with the last value, and report how many
  columns:
    time: time_s
    node: none                          # or the column with the machine's name, if the file has several
    cpu: cpu_percent
    memory: memory_percent
    storage: storage_percent
    network:                            # several columns are summed, then scaled to the metric's unit
      columns: [network_bytes_per_second]
      scale: 1
