# disk.yaml
duration: 5 min
defaults: agent
metrics: {storage: {alarm: 90}}
groups:
  office: {count: 5}
  filling: {count: 1, latency: 80 ms, loss: 3%, workload: {kind: trace, path: disk.csv}}
measure: {follow: filling}
