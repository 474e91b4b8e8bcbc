# figures.yaml
nodes: 10
duration: 8 s
sweep:
  seeds: 2
  grid:
    network.loss: [0%, 30%]
plots:
  cost: {x: network.loss, y: bytes per node, x_label: Packet loss}
  start: {x: time, y: bytes per node, y_scale: log, title: Traffic after a cold start}
  ages: {x: cdf, y: age, labels: {loss: packet loss}, width: 85 mm}
