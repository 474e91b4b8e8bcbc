version: 1

settings:
  public_url: https://monitor.example.org
  status_title: '2024'

channels:
  pager:
    address: http://127.0.89.2:22020/pager
    severity: [critical]
    rules: [down, check_*]

rules:
  deep_queue:
    metric: depth
    above: 1000
    for: 10m
    severity: critical
    advice: Platte prüfen
  disk_filling:
    severity: 'off'
  disk_full:
    - above: 99.5
    - nodes: [db-1]
      subjects: [/boot]
      above: 99.9
      for: 90s

checks:
  api:
    target: http://ops:secret@127.0.89.2:22020/health
    headers:
      X-Key: secret
    expect:
      - status == ok
    paused: true
    depends: [port]
  port:
    target: 127.0.89.2:22020
    every: 10s
    public: Shop
    group: Sales

heartbeats:
  backup:
    cron: 0 3 1 1 *
    timezone: Europe/Berlin
    grace: 4h
    token: 5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278

silences:
  db-1:
    cron: 0 2 29 2 *
    timezone: Europe/Berlin
    for: 1h
    reason: kernel upgrade

required:
  db-1:
    container: priomon-test-9ff00084-web
