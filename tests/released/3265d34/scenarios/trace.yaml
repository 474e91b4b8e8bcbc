# yaml-language-server: $schema=schema.json
# Replay a recording of your own: say which column holds what. `python -m priomon_lab record` makes such a file.
description: Twenty nodes that replay a recorded machine; those beyond the recording reuse it from a random place.
nodes: 20
duration: 5 min

start: known              # as after a long uptime: at the start, everyone knows everyone's first values

workload:
  kind: trace
  path: traces/workstation.csv.gz       # .csv or .csv.gz, relative to this file
  every: period                         # virtual time that a row lasts: one gossip period (or a duration, such as 5 s)
  gaps: hold                            # a missing cell repeats the last value, and is counted
  columns:
    time: time_s
    node: none                          # or the column that names the machine, if several are in the file
    cpu: cpu_percent
    memory: memory_percent
    storage: storage_percent
    network:                            # several columns are summed, then scaled to the metric's unit
      columns: [network_bytes_per_second]
      scale: 1
