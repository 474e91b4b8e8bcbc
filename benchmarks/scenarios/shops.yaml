description: 280 shops behind firewalls, which reach only 20 servers.
duration: 60 s
groups:
  office: {count: 20}
  shops: {count: 280, latency: 20 ms, reaches: office}
