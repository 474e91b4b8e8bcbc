settings:
  public_url: https://monitor.example.org
  status_notice: 'Grüße: no # comment'
  status_title: '2024'
  watchdog: https://watchdog.example/secret-uuid

channels:
  chat:
    address: https://chat.example/hooks/secret-path
  mail:
    address: smtps://ops:secret-password@mail.example/?to=ops@example.org
  phone:
    address: ntfy:secret-topic
    severity: [critical]
    rules: [down, check_*]
    subjects: [n1, role=db]
    quiet_hours: 22:00-07:00 Europe/Berlin

rules:
  disk_filling:
    severity: 'off'
  disk_full:
    - above: 90.5
    - nodes: [n1]
      subjects: [/boot]
      above: 99
      for: 90s
  long_queue:
    metric: queue
    above: 100
    below: 0
    within: 2h
    for: 0s
    severity: critical
    advice: Call the team.
  memory_full:
    resolve_at: 80
    average: true

checks:
  api:
    target: https://ops:secret-login@api.example/health
    every: 30s
    timeout: 5s
    slow: 1500ms
    status: [200, 401]
    contains: 'null'
    follow_redirects: false
    verify_tls: false
    headers:
      X-Key: Bearer secret-header
    expect:
      - status == ok
    nodes: [n0, n1]
    probes: 2
    paused: true
    depends: [n1, db]
    public: Our API
    group: Shop
  db:
    target: n1:5432

heartbeats:
  backup:
    cron: 0 3 * * *
    timezone: Europe/Berlin
    grace: 4h
    depends: [n1]
    notify_output: true
    paused: true
    token: 5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278
  sync:
    every: 15m
    grace: 90s
    token: '01234567012345670123456701234567'

silences:
  n1:
    - subject: web
      rule: container_failing
      at: '2027-02-01 02:00:00+01:00'
      timezone: Europe/Berlin
      for: 30m
    - cron: 0 2 * * sat
      timezone: Europe/Berlin
      for: 1h
      reason: kernel upgrade

required:
  n1:
    - container: web
    - unit: smb.service

metrics:
  memory:
    bound: 0.5
    priority: high
