commands: [priomon, priomon-node, priomon-sim]
extras: [apprise, dask, docs, node, parquet, sim, sim-plain, site, test, tune]
verbs:
  priomon: [--version]
  priomon up: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector, --disable,
    --disable-health, --experiment, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate, --http-tls-key,
    --http-token-file, --insecure, --inspect, --interfaces, --key-file, --log-format, --log-level, --name, --no-insecure, --no-inspect, --notify,
    --period, --probe-timeout, --repair, --sample-every, --scope, --seeds, --service, --state-dir, --strategy, --suspicion, --suspicion-unit,
    --tags, --tombstone, -c]
  priomon invite: [--ca-file, --end, --for, --json, --key-file, --list, --token-file, --url, --uses]
  priomon join: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector, --disable,
    --disable-health, --experiment, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate, --http-tls-key,
    --http-token-file, --insecure, --inspect, --interfaces, --key-file, --log-format, --log-level, --name, --no-insecure, --no-inspect, --notify,
    --period, --probe-timeout, --repair, --replace, --sample-every, --scope, --seeds, --service, --state-dir, --strategy, --suspicion, --suspicion-unit,
    --tags, --tombstone, -c]
  priomon down: []
  priomon check: []
  priomon check add: [--ca-file, --contains, --depends-on, --every, --expect, --follow-redirects, --group, --header, --json, --key-file, --name,
    --no-follow-redirects, --no-verify-tls, --nodes, --probes, --public, --replace, --slow, --status, --timeout, --token-file, --url, --verify-tls,
    --yes, -H, -y]
  priomon check apply: [--ca-file, --dry-run, --json, --key-file, --prune, --token-file, --url]
  priomon check export: [--ca-file, --json, --key-file, --token-file, --url]
  priomon check list: [--ca-file, --json, --key-file, --token-file, --url]
  priomon check pause: [--ca-file, --json, --key-file, --token-file, --url]
  priomon check remove: [--ca-file, --json, --key-file, --token-file, --url]
  priomon check resume: [--ca-file, --json, --key-file, --token-file, --url]
  priomon check set: [--ca-file, --contains, --depends-on, --every, --expect, --follow-redirects, --group, --header, --json, --key-file, --no-follow-redirects,
    --no-verify-tls, --nodes, --probes, --public, --slow, --status, --target, --timeout, --token-file, --url, --verify-tls, -H]
  priomon check show: [--ca-file, --json, --key-file, --node, --token-file, --url]
  priomon heartbeat: []
  priomon heartbeat add: [--ca-file, --cron, --depends-on, --every, --grace, --json, --key-file, --notify-output, --ping-token, --timezone, --token-file,
    --url]
  priomon heartbeat list: [--ca-file, --json, --key-file, --token-file, --url, --urls]
  priomon heartbeat pause: [--ca-file, --json, --key-file, --token-file, --url]
  priomon heartbeat remove: [--ca-file, --json, --key-file, --token-file, --url]
  priomon heartbeat resume: [--ca-file, --json, --key-file, --token-file, --url]
  priomon heartbeat run: [--ca-file, --capture-output, --fallback, --key-file, --token-file, --url]
  priomon heartbeat show: [--ca-file, --json, --key-file, --run, --token-file, --url]
  priomon alerts: []
  priomon alerts list: [--ca-file, --json, --key-file, --token-file, --url]
  priomon alerts notify: [--all, --ca-file, --json, --key-file, --quiet-hours, --remove, --replace, --rules, --severity, --subjects, --token-file,
    --url]
  priomon alerts rule: [--above, --advice, --average, --below, --ca-file, --for, --json, --key-file, --metric, --no-average, --nodes, --remove,
    --resolve-at, --subjects, --token-file, --url, --within]
  priomon alerts rules: [--ca-file, --json, --key-file, --token-file, --url]
  priomon alerts silence: [--at, --ca-file, --cron, --end, --for, --id, --json, --key-file, --reason, --remove, --rule, --timezone, --token-file,
    --url]
  priomon alerts test: [--ca-file, --json, --key-file, --node, --rule, --severity, --subject, --token-file, --url]
  priomon top: [--ca-file, --json, --key-file, --once, --token-file, --url]
  priomon show: [--ca-file, --json, --key-file, --token-file, --url]
  priomon history: [--at, --ca-file, --csv, --json, --key-file, --last, --metric, --token-file, --url]
  priomon doctor: [--ca-file, --discard-unreadable, --json, --key-file, --token-file, --url]
  priomon sim: [--debug, --version]
  priomon sim bench: []
  priomon sim bench clock: [--json, --loss, --nodes, --seconds]
  priomon sim bench exchange: [--json, --loss, --nodes, --seconds]
  priomon sim bench store: [--json, --nodes, --seconds]
  priomon sim check: [--json, --set]
  priomon sim compare: [--details, --json, --output, --run, --strict, -o]
  priomon sim compile: [--quiet]
  priomon sim export: [--format, --output, --run, -o]
  priomon sim fuzz: [--bandwidth, --jobs, --json, --output, --quiet, --seeds, -o]
  priomon sim incidents: [--jobs, --json, --quiet, --seeds]
  priomon sim play: [--open, --output, --quiet, --run, --seed, --set, -o]
  priomon sim plot: [--from, --metric, --no-title, --node, --output, --run, --title, --to, --width, -o]
  priomon sim points: [--format, --output, --sweep, -o]
  priomon sim report: [--output, --run, -o]
  priomon sim run: [--baseline, --details, --jobs, --json, --output, --quiet, --seed, --seeds, --set, -o]
  priomon sim saving: [--jobs, --json, --on, --output, --quiet, --set, -o]
  priomon sim scenarios: [--copy, --output, -o]
  priomon sim schema: []
  priomon sim show: [--json]
  priomon sim sweep: [--dry-run, --jobs, --json, --limit, --on, --only-failed, --output, --quiet, --set, -o]
  priomon sim sweep-plot: [--by, --no-title, --output, --sweep, --title, --width, --x, --y, -o]
  priomon sim tournament: [--dry-run, --jobs, --json, --limit, --on, --only-failed, --output, --quiet, --set, -o]
  priomon sim tune: [--goal, --jobs, --json, --keep, --minimise, --on, --output, --quiet, --sampler, --seeds, --set, --time-limit, --trials, -o]
  priomon sim validate: [--set]
  priomon sim why: [--at, --by, --json, --seed, --set]
  priomon settings: [--ca-file, --json, --key-file, --token-file, --unset, --url]
  priomon reload: [--ca-file, --json, --key-file, --token-file, --url]
  priomon forget: [--ca-file, --json, --key-file, --token-file, --url]
  priomon rename: [--ca-file, --dry-run, --json, --key-file, --token-file, --url]
  priomon nodes: [--ca-file, --json, --key-file, --token-file, --url]
  priomon why: [--ca-file, --json, --key-file, --token-file, --url]
  priomon accept: [--ca-file, --json, --key-file, --kind, --token-file, --undo, --url]
  priomon require: [--ca-file, --json, --key-file, --kind, --token-file, --undo, --url]
  priomon export: [--ca-file, --for, --json, --key-file, --output, --scenario, --schema, --secrets, --token-file, --url, -o]
  priomon apply: [--ca-file, --dry-run, --json, --key-file, --prune, --token-file, --url]
  priomon inspect: [--all, --json, --state-file]
  priomon status: [--ca-file, --json, --key-file, --token-file, --url]
  priomon run: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector, --disable,
    --disable-health, --experiment, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate, --http-tls-key,
    --http-token-file, --insecure, --interfaces, --key-file, --log-format, --log-level, --name, --no-insecure, --notify, --period, --probe-timeout,
    --repair, --sample-every, --scope, --seeds, --state-dir, --strategy, --suspicion, --suspicion-unit, --tags, --tombstone, -c]
  priomon config: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector,
    --disable, --disable-health, --experiment, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate,
    --http-tls-key, --http-token-file, --insecure, --interfaces, --json, --key-file, --log-format, --log-level, --name, --no-insecure, --notify,
    --period, --probe-timeout, --repair, --sample-every, --scope, --seeds, --state-dir, --strategy, --suspicion, --suspicion-unit, --tags, --tombstone,
    -c]
  priomon leave: [--ca-file, --json, --key-file, --token-file, --url]
  priomon healthcheck: [--ca-file, --json, --key-file, --token-file, --url]
  priomon completion: []
  priomon query: [--ca-file, --deadline, --json, --key-file, --level, --token-file, --url]
  priomon pick: [--address, --by, --ca-file, --json, --key-file, --name, --token-file, --url]
  priomon watch: [--ca-file, --json, --key-file, --token-file, --url]
  priomon keys: [--json]
  priomon keygen: [--json]
  priomon lab: []
  priomon lab agent: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector,
    --disable, --disable-health, --experiment, --extra-seconds, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate,
    --http-tls-key, --http-token-file, --insecure, --interfaces, --key-file, --log-format, --log-level, --name, --no-insecure, --notify, --once,
    --period, --probe-timeout, --repair, --sample-every, --scope, --seeds, --state-dir, --strategy, --suspicion, --suspicion-unit, --tags, --tombstone,
    -c]
  priomon lab cluster: [--agents, --all-agents, --details, --json, --network, --output, --quiet, --seeds, --set, --slowdown, --strict, --token-file,
    -o]
  priomon lab orchestrate: [--agents, --all-agents, --http, --network, --open, --results, --scenarios, --slowdown, --strict, --tls-certificate,
    --tls-key, --token-file]
  priomon lab record: [--every, --force, --json, --seconds]
  priomon lab sweep: [--agents, --all-agents, --json, --network, --output, --quiet, --repeat-disagreeing, --repeat-inconclusive, --set, --slowdown,
    --strict, --token-file, -o]
  priomon_node: [--version]
  priomon_node up: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector,
    --disable, --disable-health, --experiment, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate,
    --http-tls-key, --http-token-file, --insecure, --inspect, --interfaces, --key-file, --log-format, --log-level, --name, --no-insecure, --no-inspect,
    --notify, --period, --probe-timeout, --repair, --sample-every, --scope, --seeds, --service, --state-dir, --strategy, --suspicion, --suspicion-unit,
    --tags, --tombstone, -c]
  priomon_node invite: [--ca-file, --end, --for, --json, --key-file, --list, --token-file, --url, --uses]
  priomon_node join: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector,
    --disable, --disable-health, --experiment, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate,
    --http-tls-key, --http-token-file, --insecure, --inspect, --interfaces, --key-file, --log-format, --log-level, --name, --no-insecure, --no-inspect,
    --notify, --period, --probe-timeout, --repair, --replace, --sample-every, --scope, --seeds, --service, --state-dir, --strategy, --suspicion,
    --suspicion-unit, --tags, --tombstone, -c]
  priomon_node down: []
  priomon_node check: []
  priomon_node check add: [--ca-file, --contains, --depends-on, --every, --expect, --follow-redirects, --group, --header, --json, --key-file,
    --name, --no-follow-redirects, --no-verify-tls, --nodes, --probes, --public, --replace, --slow, --status, --timeout, --token-file, --url,
    --verify-tls, --yes, -H, -y]
  priomon_node check apply: [--ca-file, --dry-run, --json, --key-file, --prune, --token-file, --url]
  priomon_node check export: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node check list: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node check pause: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node check remove: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node check resume: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node check set: [--ca-file, --contains, --depends-on, --every, --expect, --follow-redirects, --group, --header, --json, --key-file,
    --no-follow-redirects, --no-verify-tls, --nodes, --probes, --public, --slow, --status, --target, --timeout, --token-file, --url, --verify-tls,
    -H]
  priomon_node check show: [--ca-file, --json, --key-file, --node, --token-file, --url]
  priomon_node heartbeat: []
  priomon_node heartbeat add: [--ca-file, --cron, --depends-on, --every, --grace, --json, --key-file, --notify-output, --ping-token, --timezone,
    --token-file, --url]
  priomon_node heartbeat list: [--ca-file, --json, --key-file, --token-file, --url, --urls]
  priomon_node heartbeat pause: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node heartbeat remove: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node heartbeat resume: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node heartbeat run: [--ca-file, --capture-output, --fallback, --key-file, --token-file, --url]
  priomon_node heartbeat show: [--ca-file, --json, --key-file, --run, --token-file, --url]
  priomon_node alerts: []
  priomon_node alerts list: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node alerts notify: [--all, --ca-file, --json, --key-file, --quiet-hours, --remove, --replace, --rules, --severity, --subjects, --token-file,
    --url]
  priomon_node alerts rule: [--above, --advice, --average, --below, --ca-file, --for, --json, --key-file, --metric, --no-average, --nodes, --remove,
    --resolve-at, --subjects, --token-file, --url, --within]
  priomon_node alerts rules: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node alerts silence: [--at, --ca-file, --cron, --end, --for, --id, --json, --key-file, --reason, --remove, --rule, --timezone, --token-file,
    --url]
  priomon_node alerts test: [--ca-file, --json, --key-file, --node, --rule, --severity, --subject, --token-file, --url]
  priomon_node top: [--ca-file, --json, --key-file, --once, --token-file, --url]
  priomon_node show: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node history: [--at, --ca-file, --csv, --json, --key-file, --last, --metric, --token-file, --url]
  priomon_node doctor: [--ca-file, --discard-unreadable, --json, --key-file, --token-file, --url]
  priomon_node settings: [--ca-file, --json, --key-file, --token-file, --unset, --url]
  priomon_node reload: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node forget: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node rename: [--ca-file, --dry-run, --json, --key-file, --token-file, --url]
  priomon_node nodes: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node why: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node accept: [--ca-file, --json, --key-file, --kind, --token-file, --undo, --url]
  priomon_node require: [--ca-file, --json, --key-file, --kind, --token-file, --undo, --url]
  priomon_node export: [--ca-file, --for, --json, --key-file, --output, --scenario, --schema, --secrets, --token-file, --url, -o]
  priomon_node apply: [--ca-file, --dry-run, --json, --key-file, --prune, --token-file, --url]
  priomon_node inspect: [--all, --json, --state-file]
  priomon_node status: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node run: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector,
    --disable, --disable-health, --experiment, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate,
    --http-tls-key, --http-token-file, --insecure, --interfaces, --key-file, --log-format, --log-level, --name, --no-insecure, --notify, --period,
    --probe-timeout, --repair, --sample-every, --scope, --seeds, --state-dir, --strategy, --suspicion, --suspicion-unit, --tags, --tombstone,
    -c]
  priomon_node config: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector,
    --disable, --disable-health, --experiment, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate,
    --http-tls-key, --http-token-file, --insecure, --interfaces, --json, --key-file, --log-format, --log-level, --name, --no-insecure, --notify,
    --period, --probe-timeout, --repair, --sample-every, --scope, --seeds, --state-dir, --strategy, --suspicion, --suspicion-unit, --tags, --tombstone,
    -c]
  priomon_node leave: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node healthcheck: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node completion: []
  priomon_node query: [--ca-file, --deadline, --json, --key-file, --level, --token-file, --url]
  priomon_node pick: [--address, --by, --ca-file, --json, --key-file, --name, --token-file, --url]
  priomon_node watch: [--ca-file, --json, --key-file, --token-file, --url]
  priomon_node keys: [--json]
  priomon_node keygen: [--json]
  priomon_sim: [--debug, --version]
  priomon_sim bench: []
  priomon_sim bench clock: [--json, --loss, --nodes, --seconds]
  priomon_sim bench exchange: [--json, --loss, --nodes, --seconds]
  priomon_sim bench store: [--json, --nodes, --seconds]
  priomon_sim check: [--json, --set]
  priomon_sim compare: [--details, --json, --output, --run, --strict, -o]
  priomon_sim compile: [--quiet]
  priomon_sim export: [--format, --output, --run, -o]
  priomon_sim fuzz: [--bandwidth, --jobs, --json, --output, --quiet, --seeds, -o]
  priomon_sim incidents: [--jobs, --json, --quiet, --seeds]
  priomon_sim play: [--open, --output, --quiet, --run, --seed, --set, -o]
  priomon_sim plot: [--from, --metric, --no-title, --node, --output, --run, --title, --to, --width, -o]
  priomon_sim points: [--format, --output, --sweep, -o]
  priomon_sim report: [--output, --run, -o]
  priomon_sim run: [--baseline, --details, --jobs, --json, --output, --quiet, --seed, --seeds, --set, -o]
  priomon_sim saving: [--jobs, --json, --on, --output, --quiet, --set, -o]
  priomon_sim scenarios: [--copy, --output, -o]
  priomon_sim schema: []
  priomon_sim show: [--json]
  priomon_sim sweep: [--dry-run, --jobs, --json, --limit, --on, --only-failed, --output, --quiet, --set, -o]
  priomon_sim sweep-plot: [--by, --no-title, --output, --sweep, --title, --width, --x, --y, -o]
  priomon_sim tournament: [--dry-run, --jobs, --json, --limit, --on, --only-failed, --output, --quiet, --set, -o]
  priomon_sim tune: [--goal, --jobs, --json, --keep, --minimise, --on, --output, --quiet, --sampler, --seeds, --set, --time-limit, --trials, -o]
  priomon_sim validate: [--set]
  priomon_sim why: [--at, --by, --json, --seed, --set]
  priomon_lab: []
  priomon_lab agent: [--advertise, --alarm-every, --bind, --check-networks, --cluster, --config, --data, --datagram-limit, --degree, --detector,
    --disable, --disable-health, --experiment, --extra-seconds, --fanout, --flushes, --history, --hot, --http, --http-command-token-file, --http-tls-certificate,
    --http-tls-key, --http-token-file, --insecure, --interfaces, --key-file, --log-format, --log-level, --name, --no-insecure, --notify, --once,
    --period, --probe-timeout, --repair, --sample-every, --scope, --seeds, --state-dir, --strategy, --suspicion, --suspicion-unit, --tags, --tombstone,
    -c]
  priomon_lab cluster: [--agents, --all-agents, --details, --json, --network, --output, --quiet, --seeds, --set, --slowdown, --strict, --token-file,
    -o]
  priomon_lab orchestrate: [--agents, --all-agents, --http, --network, --open, --results, --scenarios, --slowdown, --strict, --tls-certificate,
    --tls-key, --token-file]
  priomon_lab record: [--every, --force, --json, --seconds]
  priomon_lab sweep: [--agents, --all-agents, --json, --network, --output, --quiet, --repeat-disagreeing, --repeat-inconclusive, --set, --slowdown,
    --strict, --token-file, -o]
variables: [PRIOMON_ADVERTISE, PRIOMON_ALARM_EVERY, PRIOMON_BIND, PRIOMON_CA_FILE, PRIOMON_CHECK_NETWORKS, PRIOMON_CLUSTER, PRIOMON_COMPILE, PRIOMON_CONFIG,
  PRIOMON_DATA, PRIOMON_DATAGRAM_LIMIT, PRIOMON_DEGREE, PRIOMON_DETECTOR, PRIOMON_DISABLE, PRIOMON_DISABLE_HEALTH, PRIOMON_FANOUT, PRIOMON_FLUSHES,
  PRIOMON_HISTORY, PRIOMON_HOT, PRIOMON_HTTP, PRIOMON_HTTP_COMMAND_TOKEN_FILE, PRIOMON_HTTP_TLS_CERTIFICATE, PRIOMON_HTTP_TLS_KEY, PRIOMON_HTTP_TOKEN_FILE,
  PRIOMON_INSECURE, PRIOMON_INTERFACES, PRIOMON_KEY, PRIOMON_KEYS, PRIOMON_KEY_FILE, PRIOMON_LAB_SLOWDOWN, PRIOMON_LAB_SWEEP, PRIOMON_LOG_FORMAT,
  PRIOMON_LOG_LEVEL, PRIOMON_NAME, PRIOMON_NOTIFY, PRIOMON_PERIOD, PRIOMON_PROBE_TIMEOUT, PRIOMON_PURE, PRIOMON_REPAIR, PRIOMON_SAMPLE_EVERY,
  PRIOMON_SCOPE, PRIOMON_SEEDS, PRIOMON_STATE_DIR, PRIOMON_STRATEGY, PRIOMON_SUSPICION, PRIOMON_SUSPICION_UNIT, PRIOMON_TAGS, PRIOMON_TOMBSTONE,
  PRIOMON_URL]
settings: [advertise, alarm_every, alerts, bind, check_networks, cluster, data, datagram_limit, degree, detector, disable, disable_health, fanout,
  flushes, history, hot, http, http_command_token_file, http_tls_certificate, http_tls_key, http_token_file, insecure, interfaces, key_file, log_format,
  log_level, metrics, name, notify, period, probe_timeout, repair, sample_every, scope, seeds, state_dir, strategy, suspicion, suspicion_unit,
  tags, tombstone]
paths: ['DELETE /v1/checks/{name}', 'DELETE /v1/heartbeats/{name}', DELETE /v1/invitations, 'DELETE /v1/nodes/{name}', 'DELETE /v1/recordings/{id}',
  DELETE /v1/shared-state, DELETE /v1/unreadable, GET /, GET /healthz, 'GET /install/{token}/{file}', GET /login, GET /metrics, 'GET /ping/{token}',
  GET /readyz, GET /static, GET /status, GET /text, GET /v1/accepted, GET /v1/alerts, GET /v1/alerts/route, GET /v1/alerts/unrouted, GET /v1/busiest,
  GET /v1/busiest/NAME, 'GET /v1/busiest/{name}', GET /v1/check-definitions, GET /v1/checks, 'GET /v1/checks/{name}', 'GET /v1/checks/{name}/history',
  'GET /v1/checks/{name}/maxima', GET /v1/configuration, GET /v1/configuration/encrypted, GET /v1/container-history, 'GET /v1/container-history/MACHINE?container=NAME',
  'GET /v1/container-history/{name}', GET /v1/containers, GET /v1/containers/MACHINE, 'GET /v1/containers/{name}', GET /v1/events, GET /v1/happened,
  GET /v1/heartbeats, 'GET /v1/heartbeats/{name}/runs', 'GET /v1/heartbeats/{name}/runs/{run}/output', GET /v1/history, 'GET /v1/history/{name}',
  GET /v1/http_sd, GET /v1/incidents, GET /v1/invitations, 'GET /v1/job-output/{id}', GET /v1/live, GET /v1/nodes, GET /v1/nodes/NAME, 'GET /v1/nodes/{name}',
  GET /v1/overview, 'GET /v1/query/{name}', 'GET /v1/reach/{name}', GET /v1/recent-runs, GET /v1/recent-uptime, 'GET /v1/recordings/{id}', 'GET
    /v1/recordings/{id}/{name}', GET /v1/required, GET /v1/settings, GET /v1/silences, GET /v1/status, GET /v1/uptime, 'GET /v1/why/{name}', POST
    /login, POST /v1/accepted, POST /v1/alerts/channels, POST /v1/alerts/rules, POST /v1/alerts/test, POST /v1/check-definitions, POST /v1/checks,
  'POST /v1/checks/{name}/pause', POST /v1/configuration, POST /v1/heartbeats, 'POST /v1/heartbeats/{name}/pause', 'POST /v1/heartbeats/{name}/ping',
  POST /v1/invitations, POST /v1/leave, POST /v1/recordings, POST /v1/reload, POST /v1/renames, POST /v1/required, POST /v1/settings, POST /v1/silences]
scenario: [alarm_every, data, data.budget, data.nodes, defaults, defaults=agent, defaults=simulator, description, detection, detection.detector,
  detection.detector=count, detection.detector=none, detection.detector=phi, detection.detector=swim, detection.failures, detection.heartbeat,
  detection.indirect_probes, detection.longest_suspicion, detection.phi_threshold, detection.probe_timeout, detection.reconnect, detection.retransmissions,
  detection.suspicion, detection.suspicion_unit, detection.tombstone, duration, fault_seed, faults, 'faults[][kind=churn].at', 'faults[][kind=churn].down',
  'faults[][kind=churn].lasts', 'faults[][kind=churn].leave', 'faults[][kind=churn].lifetime', 'faults[][kind=churn].lifetime[kind=exponential].mean',
  'faults[][kind=churn].lifetime[kind=pareto].mean', 'faults[][kind=churn].lifetime[kind=pareto].shape', 'faults[][kind=churn].lifetime[kind=weibull].mean',
  'faults[][kind=churn].lifetime[kind=weibull].shape', 'faults[][kind=churn].nodes', 'faults[][kind=churn].per_minute', 'faults[][kind=churn].steady',
  'faults[][kind=crash].at', 'faults[][kind=crash].back_after', 'faults[][kind=crash].nodes', 'faults[][kind=degrade].at', 'faults[][kind=degrade].conditions',
  'faults[][kind=degrade].conditions.bandwidth', 'faults[][kind=degrade].conditions.burst', 'faults[][kind=degrade].conditions.duplicate', 'faults[][kind=degrade].conditions.latency',
  'faults[][kind=degrade].conditions.latency[kind=constant].value', 'faults[][kind=degrade].conditions.latency[kind=empirical].file', 'faults[][kind=degrade].conditions.latency[kind=lognormal].median',
  'faults[][kind=degrade].conditions.latency[kind=lognormal].sigma', 'faults[][kind=degrade].conditions.latency[kind=normal].deviation', 'faults[][kind=degrade].conditions.latency[kind=normal].mean',
  'faults[][kind=degrade].conditions.latency[kind=normal].minimum', 'faults[][kind=degrade].conditions.latency[kind=uniform].high', 'faults[][kind=degrade].conditions.latency[kind=uniform].low',
  'faults[][kind=degrade].conditions.loss', 'faults[][kind=degrade].conditions.loss[kind=bernoulli].share', 'faults[][kind=degrade].conditions.loss[kind=bursts].apart',
  'faults[][kind=degrade].conditions.loss[kind=bursts].heavy', 'faults[][kind=degrade].conditions.loss[kind=bursts].lasts', 'faults[][kind=degrade].conditions.loss[kind=bursts].of',
  'faults[][kind=degrade].conditions.loss[kind=bursts].of=link', 'faults[][kind=degrade].conditions.loss[kind=bursts].of=node', 'faults[][kind=degrade].conditions.loss[kind=bursts].together',
  'faults[][kind=degrade].conditions.loss[kind=bursts].usual', 'faults[][kind=degrade].conditions.loss[kind=gilbert-elliott].bad_loss', 'faults[][kind=degrade].conditions.loss[kind=gilbert-elliott].good_loss',
  'faults[][kind=degrade].conditions.loss[kind=gilbert-elliott].to_bad', 'faults[][kind=degrade].conditions.loss[kind=gilbert-elliott].to_good',
  'faults[][kind=degrade].conditions.queue', 'faults[][kind=degrade].conditions.reorder', 'faults[][kind=degrade].conditions.reorder.extra', 'faults[][kind=degrade].conditions.reorder.share',
  'faults[][kind=degrade].direction', 'faults[][kind=degrade].direction=both', 'faults[][kind=degrade].direction=in', 'faults[][kind=degrade].direction=out',
  'faults[][kind=degrade].edge', 'faults[][kind=degrade].lasts', 'faults[][kind=degrade].nodes', 'faults[][kind=degrade].site', 'faults[][kind=join].at',
  'faults[][kind=join].nodes', 'faults[][kind=leave].at', 'faults[][kind=leave].back_after', 'faults[][kind=leave].nodes', 'faults[][kind=leave].removed',
  'faults[][kind=partition].at', 'faults[][kind=partition].direction', 'faults[][kind=partition].direction=both', 'faults[][kind=partition].direction=in',
  'faults[][kind=partition].direction=out', 'faults[][kind=partition].edge', 'faults[][kind=partition].lasts', 'faults[][kind=partition].nodes',
  'faults[][kind=partition].peers', 'faults[][kind=partition].site', 'faults[][kind=pause].at', 'faults[][kind=pause].lasts', 'faults[][kind=pause].nodes',
  'faults[][kind=restart].at', 'faults[][kind=restart].nodes', 'faults[][kind=skew].at', 'faults[][kind=skew].nodes', 'faults[][kind=skew].rate',
  'faults[][kind=spike].at', 'faults[][kind=spike].exact', 'faults[][kind=spike].lasts', 'faults[][kind=spike].metric', 'faults[][kind=spike].nodes',
  'faults[][kind=spike].value', 'faults[][kind=starve].at', 'faults[][kind=starve].blocked', 'faults[][kind=starve].lasts', 'faults[][kind=starve].nodes',
  'faults[][kind=starve].running', filter, filter=bounded, filter=none, filter=schedule, filter=weighted, filter_parameters, gossip, gossip.ageing,
  gossip.burst, gossip.datagram_limit, gossip.degree, gossip.fanout, gossip.flushes, gossip.hot, gossip.parameters, gossip.period, gossip.repair,
  gossip.sealed, gossip.settling, gossip.step, gossip.strategy, gossip.strategy=demon, gossip.strategy=rumor, gossip.strategy=scuttlebutt, gossip.strategy=tree,
  groups, groups.*.bandwidth, groups.*.count, groups.*.data, groups.*.latency, groups.*.line, groups.*.line=each, groups.*.line=shared, groups.*.loss,
  groups.*.metrics, groups.*.metrics.*.priority, groups.*.metrics.*.priority=critical, groups.*.metrics.*.priority=high, groups.*.metrics.*.priority=low,
  groups.*.metrics.*.priority=medium, groups.*.metrics.*.silence, groups.*.metrics.*=critical, groups.*.metrics.*=high, groups.*.metrics.*=low,
  groups.*.metrics.*=medium, groups.*.nat, groups.*.nat=each, groups.*.nat=none, groups.*.nat=shared, groups.*.reaches, groups.*.upload, groups.*.workload,
  'groups.*.workload.*[model=bursts].base', 'groups.*.workload.*[model=bursts].off', 'groups.*.workload.*[model=bursts].on', 'groups.*.workload.*[model=bursts].peak',
  'groups.*.workload.*[model=bursts].spread', 'groups.*.workload.*[model=constant].value', 'groups.*.workload.*[model=diurnal].amplitude', 'groups.*.workload.*[model=diurnal].high',
  'groups.*.workload.*[model=diurnal].low', 'groups.*.workload.*[model=diurnal].mean', 'groups.*.workload.*[model=diurnal].noise', 'groups.*.workload.*[model=diurnal].period',
  'groups.*.workload.*[model=ornstein-uhlenbeck].deviation', 'groups.*.workload.*[model=ornstein-uhlenbeck].high', 'groups.*.workload.*[model=ornstein-uhlenbeck].low',
  'groups.*.workload.*[model=ornstein-uhlenbeck].mean', 'groups.*.workload.*[model=ornstein-uhlenbeck].relaxation', 'groups.*.workload.*[model=random-walk].deviation',
  'groups.*.workload.*[model=random-walk].high', 'groups.*.workload.*[model=random-walk].low', 'groups.*.workload[kind=synthetic].every', 'groups.*.workload[kind=trace].align',
  'groups.*.workload[kind=trace].align=start', 'groups.*.workload[kind=trace].align=time', 'groups.*.workload[kind=trace].columns', 'groups.*.workload[kind=trace].columns.*.columns',
  'groups.*.workload[kind=trace].columns.*.scale', 'groups.*.workload[kind=trace].columns.node', 'groups.*.workload[kind=trace].columns.time',
  'groups.*.workload[kind=trace].every', 'groups.*.workload[kind=trace].gaps', 'groups.*.workload[kind=trace].gaps=hold', 'groups.*.workload[kind=trace].gaps=refuse',
  'groups.*.workload[kind=trace].join_files', 'groups.*.workload[kind=trace].path', 'groups.*.workload[kind=trace].random_window', 'groups.*.workload[kind=trace].separator',
  'groups.*.workload[kind=trace].separator=auto', 'groups.*.workload[kind=trace].separator=comma', 'groups.*.workload[kind=trace].separator=none',
  'groups.*.workload[kind=trace].separator=space', 'groups.*.workload[kind=trace].whole_file', measure, measure.after, measure.alarm_within, measure.custom_after,
  measure.deadline, measure.every, measure.follow, measure.spread_every, measure.spread_origins, measured, metrics, metrics.*.alarm, metrics.*.average,
  metrics.*.bound, metrics.*.enabled, metrics.*.filter, metrics.*.filter=bounded, metrics.*.filter=none, metrics.*.filter=schedule, metrics.*.filter=weighted,
  metrics.*.filter_parameters, metrics.*.floor, metrics.*.lasting_error, metrics.*.priority, metrics.*.priority=critical, metrics.*.priority=high,
  metrics.*.priority=low, metrics.*.priority=medium, metrics.*.scale, metrics.*.scale=linear, metrics.*.scale=log, metrics.*.signed, metrics.*.silence,
  metrics.*.unit, metrics.*=critical, metrics.*=high, metrics.*=low, metrics.*=medium, name, network, network.bandwidth, network.burst, network.duplicate,
  network.groups, 'network.groups[].bandwidth', 'network.groups[].nodes', 'network.groups[].upload', network.latency, 'network.latency[kind=constant].value',
  'network.latency[kind=empirical].file', 'network.latency[kind=lognormal].median', 'network.latency[kind=lognormal].sigma', 'network.latency[kind=normal].deviation',
  'network.latency[kind=normal].mean', 'network.latency[kind=normal].minimum', 'network.latency[kind=uniform].high', 'network.latency[kind=uniform].low',
  network.links, 'network.links[].bandwidth', 'network.links[].burst', 'network.links[].duplicate', 'network.links[].from', 'network.links[].latency',
  'network.links[].latency[kind=constant].value', 'network.links[].latency[kind=empirical].file', 'network.links[].latency[kind=lognormal].median',
  'network.links[].latency[kind=lognormal].sigma', 'network.links[].latency[kind=normal].deviation', 'network.links[].latency[kind=normal].mean',
  'network.links[].latency[kind=normal].minimum', 'network.links[].latency[kind=uniform].high', 'network.links[].latency[kind=uniform].low', 'network.links[].loss',
  'network.links[].loss[kind=bernoulli].share', 'network.links[].loss[kind=bursts].apart', 'network.links[].loss[kind=bursts].heavy', 'network.links[].loss[kind=bursts].lasts',
  'network.links[].loss[kind=bursts].of', 'network.links[].loss[kind=bursts].of=link', 'network.links[].loss[kind=bursts].of=node', 'network.links[].loss[kind=bursts].together',
  'network.links[].loss[kind=bursts].usual', 'network.links[].loss[kind=gilbert-elliott].bad_loss', 'network.links[].loss[kind=gilbert-elliott].good_loss',
  'network.links[].loss[kind=gilbert-elliott].to_bad', 'network.links[].loss[kind=gilbert-elliott].to_good', 'network.links[].queue', 'network.links[].reorder',
  'network.links[].reorder.extra', 'network.links[].reorder.share', 'network.links[].to', network.loss, 'network.loss[kind=bernoulli].share',
  'network.loss[kind=bursts].apart', 'network.loss[kind=bursts].heavy', 'network.loss[kind=bursts].lasts', 'network.loss[kind=bursts].of', 'network.loss[kind=bursts].of=link',
  'network.loss[kind=bursts].of=node', 'network.loss[kind=bursts].together', 'network.loss[kind=bursts].usual', 'network.loss[kind=gilbert-elliott].bad_loss',
  'network.loss[kind=gilbert-elliott].good_loss', 'network.loss[kind=gilbert-elliott].to_bad', 'network.loss[kind=gilbert-elliott].to_good', network.queue,
  network.regions, network.regions.file, network.regions.jitter, network.regions.loss, network.regions.nodes, network.regions.round_trip, network.regions.unit,
  network.regions.unit=ms, network.regions.unit=s, network.regions.unit=us, network.reorder, network.reorder.extra, network.reorder.share, network.routers,
  network.tcp, nodes, older, plots, plots.*.beside, plots.*.by, plots.*.labels, plots.*.title, plots.*.width, plots.*.x, plots.*.x_label, plots.*.x_max,
  plots.*.x_min, plots.*.x_scale, plots.*.x_scale=auto, plots.*.x_scale=linear, plots.*.x_scale=log, plots.*.y, plots.*.y_label, plots.*.y_max,
  plots.*.y_min, plots.*.y_scale, plots.*.y_scale=auto, plots.*.y_scale=linear, plots.*.y_scale=log, queries, queries.after, queries.deadline,
  queries.from, queries.level, queries.rate, queries.targets, sample_every, seed, shared_state, start, start=cold, start=known, start=seed, sweep,
  sweep.baseline, sweep.either, 'sweep.either[].either', 'sweep.either[].grid', 'sweep.either[].grid.*.from', 'sweep.either[].grid.*.points',
  'sweep.either[].grid.*.scale', 'sweep.either[].grid.*.scale=linear', 'sweep.either[].grid.*.scale=log', 'sweep.either[].grid.*.to', 'sweep.either[].grid.*.values',
  'sweep.either[].latin', 'sweep.either[].latin.over', 'sweep.either[].latin.over.*.from', 'sweep.either[].latin.over.*.points', 'sweep.either[].latin.over.*.scale',
  'sweep.either[].latin.over.*.scale=linear', 'sweep.either[].latin.over.*.scale=log', 'sweep.either[].latin.over.*.to', 'sweep.either[].latin.over.*.values',
  'sweep.either[].latin.points', 'sweep.either[].latin.seed', 'sweep.either[].list', 'sweep.either[].random', 'sweep.either[].random.over', 'sweep.either[].random.over.*.from',
  'sweep.either[].random.over.*.points', 'sweep.either[].random.over.*.scale', 'sweep.either[].random.over.*.scale=linear', 'sweep.either[].random.over.*.scale=log',
  'sweep.either[].random.over.*.to', 'sweep.either[].random.over.*.values', 'sweep.either[].random.points', 'sweep.either[].random.seed', 'sweep.either[].zip',
  'sweep.either[].zip.*.from', 'sweep.either[].zip.*.points', 'sweep.either[].zip.*.scale', 'sweep.either[].zip.*.scale=linear', 'sweep.either[].zip.*.scale=log',
  'sweep.either[].zip.*.to', 'sweep.either[].zip.*.values', sweep.goal, sweep.grid, sweep.grid.*.from, sweep.grid.*.points, sweep.grid.*.scale,
  sweep.grid.*.scale=linear, sweep.grid.*.scale=log, sweep.grid.*.to, sweep.grid.*.values, sweep.latin, sweep.latin.over, sweep.latin.over.*.from,
  sweep.latin.over.*.points, sweep.latin.over.*.scale, sweep.latin.over.*.scale=linear, sweep.latin.over.*.scale=log, sweep.latin.over.*.to, sweep.latin.over.*.values,
  sweep.latin.points, sweep.latin.seed, sweep.list, sweep.random, sweep.random.over, sweep.random.over.*.from, sweep.random.over.*.points, sweep.random.over.*.scale,
  sweep.random.over.*.scale=linear, sweep.random.over.*.scale=log, sweep.random.over.*.to, sweep.random.over.*.values, sweep.random.points, sweep.random.seed,
  sweep.seeds, sweep.skip_where, sweep.time_limit, sweep.zip, sweep.zip.*.from, sweep.zip.*.points, sweep.zip.*.scale, sweep.zip.*.scale=linear,
  sweep.zip.*.scale=log, sweep.zip.*.to, sweep.zip.*.values, together, topology, topology=complete, topology=grid, topology=random-geometric,
  topology=ring, topology=star, 'topology[kind=barabasi-albert].allow_disconnected', 'topology[kind=barabasi-albert].attach', 'topology[kind=barabasi-albert].hop_latency',
  'topology[kind=barabasi-albert].hop_latency[kind=constant].value', 'topology[kind=barabasi-albert].hop_latency[kind=empirical].file', 'topology[kind=barabasi-albert].hop_latency[kind=lognormal].median',
  'topology[kind=barabasi-albert].hop_latency[kind=lognormal].sigma', 'topology[kind=barabasi-albert].hop_latency[kind=normal].deviation', 'topology[kind=barabasi-albert].hop_latency[kind=normal].mean',
  'topology[kind=barabasi-albert].hop_latency[kind=normal].minimum', 'topology[kind=barabasi-albert].hop_latency[kind=uniform].high', 'topology[kind=barabasi-albert].hop_latency[kind=uniform].low',
  'topology[kind=barabasi-albert].role', 'topology[kind=barabasi-albert].role=overlay', 'topology[kind=barabasi-albert].role=underlay', 'topology[kind=complete].allow_disconnected',
  'topology[kind=complete].hop_latency', 'topology[kind=complete].hop_latency[kind=constant].value', 'topology[kind=complete].hop_latency[kind=empirical].file',
  'topology[kind=complete].hop_latency[kind=lognormal].median', 'topology[kind=complete].hop_latency[kind=lognormal].sigma', 'topology[kind=complete].hop_latency[kind=normal].deviation',
  'topology[kind=complete].hop_latency[kind=normal].mean', 'topology[kind=complete].hop_latency[kind=normal].minimum', 'topology[kind=complete].hop_latency[kind=uniform].high',
  'topology[kind=complete].hop_latency[kind=uniform].low', 'topology[kind=complete].role', 'topology[kind=complete].role=overlay', 'topology[kind=complete].role=underlay',
  'topology[kind=file].allow_disconnected', 'topology[kind=file].edge_attributes', 'topology[kind=file].hop_latency', 'topology[kind=file].hop_latency[kind=constant].value',
  'topology[kind=file].hop_latency[kind=empirical].file', 'topology[kind=file].hop_latency[kind=lognormal].median', 'topology[kind=file].hop_latency[kind=lognormal].sigma',
  'topology[kind=file].hop_latency[kind=normal].deviation', 'topology[kind=file].hop_latency[kind=normal].mean', 'topology[kind=file].hop_latency[kind=normal].minimum',
  'topology[kind=file].hop_latency[kind=uniform].high', 'topology[kind=file].hop_latency[kind=uniform].low', 'topology[kind=file].path', 'topology[kind=file].role',
  'topology[kind=file].role=overlay', 'topology[kind=file].role=underlay', 'topology[kind=file].vertex_attributes', 'topology[kind=graph].allow_disconnected',
  'topology[kind=graph].directed', 'topology[kind=graph].edge_attributes', 'topology[kind=graph].edges', 'topology[kind=graph].hop_latency', 'topology[kind=graph].hop_latency[kind=constant].value',
  'topology[kind=graph].hop_latency[kind=empirical].file', 'topology[kind=graph].hop_latency[kind=lognormal].median', 'topology[kind=graph].hop_latency[kind=lognormal].sigma',
  'topology[kind=graph].hop_latency[kind=normal].deviation', 'topology[kind=graph].hop_latency[kind=normal].mean', 'topology[kind=graph].hop_latency[kind=normal].minimum',
  'topology[kind=graph].hop_latency[kind=uniform].high', 'topology[kind=graph].hop_latency[kind=uniform].low', 'topology[kind=graph].role', 'topology[kind=graph].role=overlay',
  'topology[kind=graph].role=underlay', 'topology[kind=graph].vertex_attributes', 'topology[kind=graph].vertex_data', 'topology[kind=graph].vertices',
  'topology[kind=grid].allow_disconnected', 'topology[kind=grid].columns', 'topology[kind=grid].hop_latency', 'topology[kind=grid].hop_latency[kind=constant].value',
  'topology[kind=grid].hop_latency[kind=empirical].file', 'topology[kind=grid].hop_latency[kind=lognormal].median', 'topology[kind=grid].hop_latency[kind=lognormal].sigma',
  'topology[kind=grid].hop_latency[kind=normal].deviation', 'topology[kind=grid].hop_latency[kind=normal].mean', 'topology[kind=grid].hop_latency[kind=normal].minimum',
  'topology[kind=grid].hop_latency[kind=uniform].high', 'topology[kind=grid].hop_latency[kind=uniform].low', 'topology[kind=grid].role', 'topology[kind=grid].role=overlay',
  'topology[kind=grid].role=underlay', 'topology[kind=grid].rows', 'topology[kind=random-geometric].allow_disconnected', 'topology[kind=random-geometric].hop_latency',
  'topology[kind=random-geometric].hop_latency[kind=constant].value', 'topology[kind=random-geometric].hop_latency[kind=empirical].file', 'topology[kind=random-geometric].hop_latency[kind=lognormal].median',
  'topology[kind=random-geometric].hop_latency[kind=lognormal].sigma', 'topology[kind=random-geometric].hop_latency[kind=normal].deviation', 'topology[kind=random-geometric].hop_latency[kind=normal].mean',
  'topology[kind=random-geometric].hop_latency[kind=normal].minimum', 'topology[kind=random-geometric].hop_latency[kind=uniform].high', 'topology[kind=random-geometric].hop_latency[kind=uniform].low',
  'topology[kind=random-geometric].radius', 'topology[kind=random-geometric].role', 'topology[kind=random-geometric].role=overlay', 'topology[kind=random-geometric].role=underlay',
  'topology[kind=random-regular].allow_disconnected', 'topology[kind=random-regular].degree', 'topology[kind=random-regular].hop_latency', 'topology[kind=random-regular].hop_latency[kind=constant].value',
  'topology[kind=random-regular].hop_latency[kind=empirical].file', 'topology[kind=random-regular].hop_latency[kind=lognormal].median', 'topology[kind=random-regular].hop_latency[kind=lognormal].sigma',
  'topology[kind=random-regular].hop_latency[kind=normal].deviation', 'topology[kind=random-regular].hop_latency[kind=normal].mean', 'topology[kind=random-regular].hop_latency[kind=normal].minimum',
  'topology[kind=random-regular].hop_latency[kind=uniform].high', 'topology[kind=random-regular].hop_latency[kind=uniform].low', 'topology[kind=random-regular].role',
  'topology[kind=random-regular].role=overlay', 'topology[kind=random-regular].role=underlay', 'topology[kind=ring].allow_disconnected', 'topology[kind=ring].hop_latency',
  'topology[kind=ring].hop_latency[kind=constant].value', 'topology[kind=ring].hop_latency[kind=empirical].file', 'topology[kind=ring].hop_latency[kind=lognormal].median',
  'topology[kind=ring].hop_latency[kind=lognormal].sigma', 'topology[kind=ring].hop_latency[kind=normal].deviation', 'topology[kind=ring].hop_latency[kind=normal].mean',
  'topology[kind=ring].hop_latency[kind=normal].minimum', 'topology[kind=ring].hop_latency[kind=uniform].high', 'topology[kind=ring].hop_latency[kind=uniform].low',
  'topology[kind=ring].role', 'topology[kind=ring].role=overlay', 'topology[kind=ring].role=underlay', 'topology[kind=star].allow_disconnected',
  'topology[kind=star].hop_latency', 'topology[kind=star].hop_latency[kind=constant].value', 'topology[kind=star].hop_latency[kind=empirical].file',
  'topology[kind=star].hop_latency[kind=lognormal].median', 'topology[kind=star].hop_latency[kind=lognormal].sigma', 'topology[kind=star].hop_latency[kind=normal].deviation',
  'topology[kind=star].hop_latency[kind=normal].mean', 'topology[kind=star].hop_latency[kind=normal].minimum', 'topology[kind=star].hop_latency[kind=uniform].high',
  'topology[kind=star].hop_latency[kind=uniform].low', 'topology[kind=star].role', 'topology[kind=star].role=overlay', 'topology[kind=star].role=underlay',
  'topology[kind=watts-strogatz].allow_disconnected', 'topology[kind=watts-strogatz].degree', 'topology[kind=watts-strogatz].hop_latency', 'topology[kind=watts-strogatz].hop_latency[kind=constant].value',
  'topology[kind=watts-strogatz].hop_latency[kind=empirical].file', 'topology[kind=watts-strogatz].hop_latency[kind=lognormal].median', 'topology[kind=watts-strogatz].hop_latency[kind=lognormal].sigma',
  'topology[kind=watts-strogatz].hop_latency[kind=normal].deviation', 'topology[kind=watts-strogatz].hop_latency[kind=normal].mean', 'topology[kind=watts-strogatz].hop_latency[kind=normal].minimum',
  'topology[kind=watts-strogatz].hop_latency[kind=uniform].high', 'topology[kind=watts-strogatz].hop_latency[kind=uniform].low', 'topology[kind=watts-strogatz].rewire',
  'topology[kind=watts-strogatz].role', 'topology[kind=watts-strogatz].role=overlay', 'topology[kind=watts-strogatz].role=underlay', 'topology[role=underlay,kind=sites].allow_disconnected',
  'topology[role=underlay,kind=sites].hop_latency', 'topology[role=underlay,kind=sites].hop_latency[kind=constant].value', 'topology[role=underlay,kind=sites].hop_latency[kind=empirical].file',
  'topology[role=underlay,kind=sites].hop_latency[kind=lognormal].median', 'topology[role=underlay,kind=sites].hop_latency[kind=lognormal].sigma',
  'topology[role=underlay,kind=sites].hop_latency[kind=normal].deviation', 'topology[role=underlay,kind=sites].hop_latency[kind=normal].mean',
  'topology[role=underlay,kind=sites].hop_latency[kind=normal].minimum', 'topology[role=underlay,kind=sites].hop_latency[kind=uniform].high',
  'topology[role=underlay,kind=sites].hop_latency[kind=uniform].low', 'topology[role=underlay,kind=sites].remote', 'topology[role=underlay,kind=sites].remote[].bandwidth',
  'topology[role=underlay,kind=sites].remote[].latency', 'topology[role=underlay,kind=sites].remote[].loss', 'topology[role=underlay,kind=sites].remote[].nodes',
  'topology[role=underlay,kind=sites].remote[].upload', workload, 'workload.*[model=bursts].base', 'workload.*[model=bursts].off', 'workload.*[model=bursts].on',
  'workload.*[model=bursts].peak', 'workload.*[model=bursts].spread', 'workload.*[model=constant].value', 'workload.*[model=diurnal].amplitude',
  'workload.*[model=diurnal].high', 'workload.*[model=diurnal].low', 'workload.*[model=diurnal].mean', 'workload.*[model=diurnal].noise', 'workload.*[model=diurnal].period',
  'workload.*[model=ornstein-uhlenbeck].deviation', 'workload.*[model=ornstein-uhlenbeck].high', 'workload.*[model=ornstein-uhlenbeck].low', 'workload.*[model=ornstein-uhlenbeck].mean',
  'workload.*[model=ornstein-uhlenbeck].relaxation', 'workload.*[model=random-walk].deviation', 'workload.*[model=random-walk].high', 'workload.*[model=random-walk].low',
  workload=synthetic, 'workload[kind=synthetic].every', 'workload[kind=trace].align', 'workload[kind=trace].align=start', 'workload[kind=trace].align=time',
  'workload[kind=trace].columns', 'workload[kind=trace].columns.*.columns', 'workload[kind=trace].columns.*.scale', 'workload[kind=trace].columns.node',
  'workload[kind=trace].columns.time', 'workload[kind=trace].every', 'workload[kind=trace].gaps', 'workload[kind=trace].gaps=hold', 'workload[kind=trace].gaps=refuse',
  'workload[kind=trace].join_files', 'workload[kind=trace].path', 'workload[kind=trace].random_window', 'workload[kind=trace].separator', 'workload[kind=trace].separator=auto',
  'workload[kind=trace].separator=comma', 'workload[kind=trace].separator=none', 'workload[kind=trace].separator=space', 'workload[kind=trace].whole_file',
  workload_seed]
measures: [99_hold_it_dead, accuracy, age_of_answers_p50, age_of_answers_p99, age_p50, age_p99, agreement_time, alarm_accuracy, alarm_p50, alarm_p99,
  alarm_reaction_time_p50, alarm_reaction_time_p99, alarms_in_time, all_hold_it_dead, busiest_node, bytes_in_the_start, bytes_over_every_update_once,
  bytes_per_message, bytes_per_node, convergence, convergence_time, coverage_at_the_end, cpu_accuracy, cpu_error_p99, cpu_mean_error, cpu_missed_changes,
  cpu_reaction_time_p50, cpu_reaction_time_p99, cpu_rms_error, cpu_true_error_p99, crash_suspected, crashes, critical_delivery_rate, critical_latency_p50,
  critical_latency_p99, critical_reaction_time_p50, critical_reaction_time_p99, cut_off_deaths, cut_off_deaths_each_outage, datagrams_lost, delivery_rate,
  dissemination_to_100, dissemination_to_50, dissemination_to_99, error_p50, error_p99, every_update_once, false_deaths, false_deaths_all_healthy,
  false_suspicions, false_suspicions_all_healthy, first_holds_it_dead, high_delivery_rate, high_latency_p50, high_latency_p99, high_reaction_time_p50,
  high_reaction_time_p99, lag_in_the_start_p50, lag_in_the_start_p99, lag_p50, lag_p99, latency_p50, latency_p99, line_utilization, low_delivery_rate,
  low_latency_p50, low_latency_p99, low_reaction_time_p50, low_reaction_time_p99, mean_error, medium_delivery_rate, medium_latency_p50, medium_latency_p99,
  medium_reaction_time_p50, medium_reaction_time_p99, memory_accuracy, memory_error_p99, memory_mean_error, memory_missed_changes, memory_reaction_time_p50,
  memory_reaction_time_p99, memory_rms_error, memory_true_error_p99, messages_per_node, messages_per_query, missed_alarms, missed_changes, network_accuracy,
  network_error_p99, network_mean_error, network_missed_changes, network_reaction_time_p50, network_reaction_time_p99, network_rms_error, network_true_error_p99,
  outdated_answers, partial_answers, published, queries, query_latency_p50, query_latency_p99, query_success, queue_loss, reaction_time_p50, reaction_time_p99,
  recovery, redundancy, saving_over_the_prototype, settled_error, start, storage_accuracy, storage_error_p99, storage_mean_error, storage_missed_changes,
  storage_reaction_time_p50, storage_reaction_time_p99, storage_rms_error, storage_true_error_p99, true_error_p99, unnoticed_crashes, within_bound]
python:
  priomon: []
  priomon.checks: []
  priomon.events: []
  priomon.facts: []
  priomon.health: []
  priomon.nodes: []
  priomon.pick: [by]
  priomon.plugins.DetectionSettings: []
  priomon.plugins.DetectorActions: []
  priomon.plugins.Filter: []
  priomon.plugins.GossipSettings: []
  priomon.plugins.Metric: []
  priomon.plugins.NEVER: []
  priomon.plugins.Replica: []
  priomon.plugins.Scuttlebutt: []
  priomon_node.network.keys.Key: []
  priomon_node.network.keys.Key.generate: []
  priomon_node.network.keys.Keyring: []
  priomon_node.network.seal.Seal: []
  priomon_sim: []
  priomon_sim.ArrayProtocol: []
  priomon_sim.Protocol: []
  priomon_sim.Share: []
  priomon_sim.hook: []
  priomon_sim.parameter: [ge, gt, le]
  priomon_sim.protocol.Protocol: []
  priomon_sim.protocols.Cyclon: []
  priomon_sim.protocols.Pull: []
  priomon_sim.protocols.Push: []
  priomon_sim.protocols.PushPull: []
  priomon_sim.protocols.PushSum: []
  priomon_sim.protocols.rumours.Rumour: []
  priomon_sim.run: [detection, duration, faults, gossip, keep_state, metrics, name, network, nodes, processes, quiet, start, topology]
  priomon_sim.sweep: [duration, folder, gossip, grid, name, nodes, start, together]
answers:
  GET /healthz: [healthy]
  GET /install/{token}/{file}: [error]
  GET /ping/{token}: [error]
  GET /readyz: [problems, ready]
  GET /static: [error]
  GET /v1/accepted: [accepted, may_change]
  GET /v1/alerts: [alerts, 'alerts[].cause', 'alerts[].ended_seconds', 'alerts[].id', 'alerts[].node', 'alerts[].reason', 'alerts[].resolves',
    'alerts[].rule', 'alerts[].severity', 'alerts[].silenced', 'alerts[].since_seconds', 'alerts[].state', 'alerts[].subject', 'alerts[].subject.kind',
    'alerts[].subject.name', 'alerts[].text', 'alerts[].told', channels, maintenance, may_change, rules, 'rules[].above', 'rules[].advice', 'rules[].average',
    'rules[].below', 'rules[].condition', 'rules[].default', 'rules[].for_seconds', 'rules[].keys', 'rules[].metric', 'rules[].nodes', 'rules[].resolve_at',
    'rules[].resolves', 'rules[].rule', 'rules[].severity', 'rules[].shared', 'rules[].subjects', 'rules[].unmatched', 'rules[].within_seconds',
    silences, 'silences[].nodes', 'silences[].reason', 'silences[].rule', 'silences[].seconds', 'silences[].subject']
  GET /v1/alerts/route: [error, field]
  GET /v1/alerts/unrouted: [unrouted, 'unrouted[].rule', 'unrouted[].severity', 'unrouted[].subjects', warnings]
  GET /v1/busiest: [busiest, busiest.cpu, 'busiest.cpu[].cpu_percent', 'busiest.cpu[].kind', 'busiest.cpu[].memory_bytes', 'busiest.cpu[].name',
    node]
  GET /v1/busiest/NAME: [error]
  GET /v1/busiest/{name}: [busiest, busiest.cpu, node]
  GET /v1/check-definitions: [error]
  GET /v1/checks: [checks]
  GET /v1/checks/{name}: [error]
  GET /v1/checks/{name}/history: [error]
  GET /v1/checks/{name}/maxima: [maxima, maxima.high, node]
  GET /v1/configuration: [error]
  GET /v1/configuration/encrypted: [error]
  GET /v1/container-history: [error]
  GET /v1/container-history/MACHINE?container=NAME: [error]
  GET /v1/container-history/{name}: [error]
  GET /v1/containers: [containers, containers.items, containers.note, node]
  GET /v1/containers/MACHINE: [error]
  GET /v1/containers/{name}: [containers, containers.items, containers.note, node]
  GET /v1/happened: [events, 'events[].kind', 'events[].nodes', 'events[].text', 'events[].unix_seconds', gaps, 'gaps[].node', 'gaps[].reason',
    'gaps[].since_unix_seconds', 'gaps[].state', 'gaps[].until_unix_seconds', oldest_unix_seconds, since_unix_seconds]
  GET /v1/heartbeats: [heartbeats]
  GET /v1/heartbeats/{name}/runs: [error]
  GET /v1/heartbeats/{name}/runs/{run}/output: [error]
  GET /v1/history: [error]
  GET /v1/history/{name}: [error_bounds, error_bounds.cpu, error_bounds.cpu.bound, error_bounds.cpu.scale, events, 'events[].kind', 'events[].text',
    'events[].unix_seconds', gaps, metrics, metrics.cpu, metrics.cpu.high, metrics.cpu.low, metrics.cpu.mean, node, oldest_unix_seconds, times]
  GET /v1/http_sd: ['[].labels', '[].labels.instance', '[].labels.tag_rack', '[].labels.tag_role', '[].targets']
  GET /v1/incidents: [incidents, 'incidents[].cause', 'incidents[].ended', 'incidents[].id', 'incidents[].in_maintenance', 'incidents[].node',
    'incidents[].reason', 'incidents[].rule', 'incidents[].severity', 'incidents[].started', 'incidents[].subject', 'incidents[].subject.kind',
    'incidents[].subject.name', 'incidents[].title', oldest_unix_seconds, omitted]
  GET /v1/invitations: [invitations, 'invitations[].ends_in_seconds', 'invitations[].joined', 'invitations[].uses']
  GET /v1/job-output/{id}: [error]
  GET /v1/live: [news, news.checks, news.cluster, news.cost, news.cost.cpu_percent, news.cost.memory_bytes, news.cost.received_bytes_per_second,
    news.cost.sent_bytes_per_second, news.data, news.data.budget_bytes, news.data.smallest_bytes, news.data.spent_bytes, news.has_history, news.headline,
    news.is_catching_up, news.may_change, news.metrics, 'news.metrics[].bound', 'news.metrics[].floor', 'news.metrics[].listed', 'news.metrics[].name',
    'news.metrics[].scale', 'news.metrics[].unit', news.nodes, 'news.nodes[].address', 'news.nodes[].age_seconds', 'news.nodes[].behind', 'news.nodes[].name',
    'news.nodes[].release', 'news.nodes[].self', 'news.nodes[].severity', 'news.nodes[].state', 'news.nodes[].state_seconds', 'news.nodes[].tags',
    'news.nodes[].tags.rack', 'news.nodes[].tags.role', 'news.nodes[].values', news.notices, 'news.notices[].cause', 'news.notices[].id', 'news.notices[].metric',
    'news.notices[].node', 'news.notices[].reason', 'news.notices[].resolves', 'news.notices[].rule', 'news.notices[].severity', 'news.notices[].silenced',
    'news.notices[].since_seconds', 'news.notices[].state', 'news.notices[].subject', 'news.notices[].subject.kind', 'news.notices[].subject.name',
    'news.notices[].text', news.port, news.self, news.summaries, 'news.summaries[].boot_unix_seconds', 'news.summaries[].cores', 'news.summaries[].free_bytes',
    'news.summaries[].memory_bytes', 'news.summaries[].name', 'news.summaries[].os', 'news.summaries[].reboot_pending', 'news.summaries[].running_containers',
    'news.summaries[].stopped_containers', news.ticket, news.unix_seconds, news.version]
  GET /v1/nodes: [nodes, 'nodes[].address', 'nodes[].age_seconds', 'nodes[].behind', 'nodes[].busiest', 'nodes[].facts', 'nodes[].facts.architecture',
    'nodes[].facts.boot_unix_seconds', 'nodes[].facts.container', 'nodes[].facts.cores', 'nodes[].facts.kernel', 'nodes[].facts.memory_bytes',
    'nodes[].facts.os', 'nodes[].facts.processor', 'nodes[].facts.reboot_pending', 'nodes[].facts.rows', 'nodes[].facts.rows[].label', 'nodes[].facts.rows[].text',
    'nodes[].facts.uptime_seconds', 'nodes[].filesystems', 'nodes[].filesystems[].inodes_percent', 'nodes[].filesystems[].metric', 'nodes[].filesystems[].path',
    'nodes[].filesystems[].percent', 'nodes[].filesystems[].size_bytes', 'nodes[].filesystems[].used_bytes', 'nodes[].generation', 'nodes[].health',
    'nodes[].health.containers', 'nodes[].health.counts', 'nodes[].health.items', 'nodes[].health.omitted', 'nodes[].health.state', 'nodes[].health.summary',
    'nodes[].metric_settings', 'nodes[].metric_settings.cpu', 'nodes[].metric_settings.cpu.bound', 'nodes[].metric_settings.cpu.bound.cluster',
    'nodes[].metric_settings.cpu.bound.origin', 'nodes[].metric_settings.cpu.bound.value', 'nodes[].metric_settings.cpu.priority', 'nodes[].metric_settings.cpu.priority.cluster',
    'nodes[].metric_settings.cpu.priority.origin', 'nodes[].metric_settings.cpu.priority.value', 'nodes[].metrics', 'nodes[].metrics.cpu', 'nodes[].metrics.cpu.age_seconds',
    'nodes[].metrics.cpu.bound', 'nodes[].metrics.cpu.floor', 'nodes[].metrics.cpu.high', 'nodes[].metrics.cpu.low', 'nodes[].metrics.cpu.missing_seconds',
    'nodes[].metrics.cpu.scale', 'nodes[].metrics.cpu.unit', 'nodes[].metrics.cpu.value', 'nodes[].name', 'nodes[].release', 'nodes[].self', 'nodes[].state',
    'nodes[].state_seconds', 'nodes[].status_dropped', 'nodes[].tags', 'nodes[].tags.rack', 'nodes[].tags.role', 'nodes[].version']
  GET /v1/nodes/NAME: [error]
  GET /v1/nodes/{name}: [nodes, 'nodes[].address', 'nodes[].age_seconds', 'nodes[].behind', 'nodes[].busiest', 'nodes[].facts', 'nodes[].facts.architecture',
    'nodes[].facts.boot_unix_seconds', 'nodes[].facts.container', 'nodes[].facts.cores', 'nodes[].facts.kernel', 'nodes[].facts.memory_bytes',
    'nodes[].facts.os', 'nodes[].facts.processor', 'nodes[].facts.reboot_pending', 'nodes[].facts.rows', 'nodes[].facts.rows[].label', 'nodes[].facts.rows[].text',
    'nodes[].facts.uptime_seconds', 'nodes[].filesystems', 'nodes[].filesystems[].inodes_percent', 'nodes[].filesystems[].metric', 'nodes[].filesystems[].path',
    'nodes[].filesystems[].percent', 'nodes[].filesystems[].size_bytes', 'nodes[].filesystems[].used_bytes', 'nodes[].generation', 'nodes[].health',
    'nodes[].health.containers', 'nodes[].health.counts', 'nodes[].health.items', 'nodes[].health.omitted', 'nodes[].health.state', 'nodes[].health.summary',
    'nodes[].metric_settings', 'nodes[].metric_settings.cpu', 'nodes[].metric_settings.cpu.bound', 'nodes[].metric_settings.cpu.bound.cluster',
    'nodes[].metric_settings.cpu.bound.origin', 'nodes[].metric_settings.cpu.bound.value', 'nodes[].metric_settings.cpu.priority', 'nodes[].metric_settings.cpu.priority.cluster',
    'nodes[].metric_settings.cpu.priority.origin', 'nodes[].metric_settings.cpu.priority.value', 'nodes[].metrics', 'nodes[].metrics.cpu', 'nodes[].metrics.cpu.age_seconds',
    'nodes[].metrics.cpu.bound', 'nodes[].metrics.cpu.floor', 'nodes[].metrics.cpu.high', 'nodes[].metrics.cpu.low', 'nodes[].metrics.cpu.missing_seconds',
    'nodes[].metrics.cpu.scale', 'nodes[].metrics.cpu.unit', 'nodes[].metrics.cpu.value', 'nodes[].name', 'nodes[].release', 'nodes[].self', 'nodes[].state',
    'nodes[].state_seconds', 'nodes[].status_dropped', 'nodes[].tags', 'nodes[].tags.rack', 'nodes[].tags.role', 'nodes[].version']
  GET /v1/overview: [checks, cluster, cost, cost.cpu_percent, cost.memory_bytes, cost.received_bytes_per_second, cost.sent_bytes_per_second, headline,
    metrics, 'metrics[].bound', 'metrics[].floor', 'metrics[].listed', 'metrics[].name', 'metrics[].scale', 'metrics[].unit', nodes, 'nodes[].address',
    'nodes[].age_seconds', 'nodes[].behind', 'nodes[].name', 'nodes[].release', 'nodes[].self', 'nodes[].severity', 'nodes[].state', 'nodes[].state_seconds',
    'nodes[].tags', 'nodes[].tags.rack', 'nodes[].tags.role', 'nodes[].values', notices, 'notices[].cause', 'notices[].id', 'notices[].metric',
    'notices[].node', 'notices[].reason', 'notices[].resolves', 'notices[].rule', 'notices[].severity', 'notices[].silenced', 'notices[].since_seconds',
    'notices[].state', 'notices[].subject', 'notices[].subject.kind', 'notices[].subject.name', 'notices[].text', self, summaries, 'summaries[].boot_unix_seconds',
    'summaries[].cores', 'summaries[].free_bytes', 'summaries[].memory_bytes', 'summaries[].name', 'summaries[].os', 'summaries[].reboot_pending',
    'summaries[].running_containers', 'summaries[].stopped_containers', unix_seconds]
  GET /v1/query/{name}: [query, query.age_seconds, query.from, query.latency_seconds, query.level, query.messages, query.met, query.metrics, query.metrics.cpu,
    query.metrics.cpu.age_seconds, query.metrics.cpu.bound, query.metrics.cpu.floor, query.metrics.cpu.high, query.metrics.cpu.low, query.metrics.cpu.missing_seconds,
    query.metrics.cpu.scale, query.metrics.cpu.unit, query.metrics.cpu.value, query.name, query.partial, query.responders, 'query.responders[].age_seconds',
    'query.responders[].name', 'query.responders[].version', query.state, query.state_seconds, query.version]
  GET /v1/reach/{name}: [address, period_seconds, reached, relays]
  GET /v1/recent-runs: [jobs]
  GET /v1/recent-uptime: [checks, times]
  GET /v1/recordings/{id}: [error]
  GET /v1/recordings/{id}/{name}: [error]
  GET /v1/required: [may_change, required]
  GET /v1/settings: [may_change, settings, settings.public_url, settings.status_notice, settings.status_title, settings.watchdog]
  GET /v1/silences: [maintenance, may_change, silences, 'silences[].nodes', 'silences[].reason', 'silences[].rule', 'silences[].seconds', 'silences[].subject']
  GET /v1/status: [address, behind, blocked, channels, checks, cluster, counters, counters.bytes_received, counters.bytes_sent, counters.datagrams_received,
    counters.datagrams_returned, counters.datagrams_sent, counters.name_conflicts, counters.noticed_died, counters.noticed_joined, counters.noticed_suspected,
    counters.path_validation_datagrams, counters.samples, data, data.budget_bytes, data.smallest_bytes, data.spent_bytes, failing, generation,
    history, history.advice, history.bytes, history.gap, history.limit_bytes, history.machine_gaps, 'history.machine_gaps[].node', 'history.machine_gaps[].reason',
    'history.machine_gaps[].since_unix_seconds', 'history.machine_gaps[].state', 'history.machine_gaps[].until_unix_seconds', history.oldest_unix_seconds,
    history.problem, keys, 'keys[].id', 'keys[].opened_seconds', machine, machine.memory, machine.memory.size_bytes, machine.memory.used_bytes,
    machine.storage, 'machine.storage[].path', 'machine.storage[].percent', 'machine.storage[].size_bytes', 'machine.storage[].used_bytes', name,
    namesake, nodes, paths, peers, period_seconds, problems, relays, slow_lines, state_dir_trouble, unmeasured, unready, unresolved_seeds, uptime_seconds,
    version, warnings]
  GET /v1/uptime: [checks, unix_seconds]
  GET /v1/why/{name}: [told, why, why.contacts, 'why.contacts[].path', 'why.contacts[].seconds_ago', why.generation, why.incarnation, why.name,
    why.state]
events: [alert fires, alert fires.name, alert fires.reason, alert fires.rule, alert fires.summary, alert fires.text, members changed, members
    changed.known, node died, node died.name, node died.rule, node joined, node joined.name, node left, node left.name, node suspected, node suspected.accuser,
  node suspected.name, node suspected.rule]
series:
  priomon_age_seconds: [node]
  priomon_agent_bytes_received_total: []
  priomon_agent_bytes_sent_total: []
  priomon_agent_cut_off: []
  priomon_agent_data_budget_bytes: []
  priomon_agent_data_spent_bytes: []
  priomon_agent_datagrams_received_total: []
  priomon_agent_datagrams_sent_total: []
  priomon_agent_dropped_datagrams_total: [cause]
  priomon_agent_dropped_event_readers_total: []
  priomon_agent_dropped_total: [cause]
  priomon_agent_failed_samples_total: []
  priomon_agent_live_nodes: []
  priomon_agent_metric_samples_total: [metric, outcome]
  priomon_agent_name_conflicts_total: []
  priomon_agent_news_total: [kind]
  priomon_agent_noticed_events_total: [event]
  priomon_agent_noticed_total: [event]
  priomon_agent_part_failures_total: [part]
  priomon_agent_passed_on_datagrams_total: []
  priomon_agent_path_validation_datagrams_total: []
  priomon_agent_peers: []
  priomon_agent_peers_of_other_strategies_total: []
  priomon_agent_queued: [queue]
  priomon_agent_received_bytes_total: []
  priomon_agent_received_datagrams_total: []
  priomon_agent_received_updates_total: [kind]
  priomon_agent_returned_datagrams_total: []
  priomon_agent_samples_failed_total: []
  priomon_agent_samples_total: []
  priomon_agent_sent_bytes_total: []
  priomon_agent_sent_datagrams_total: []
  priomon_agent_socket_errors_total: []
  priomon_agent_store_entries: [store]
  priomon_agent_store_rejected_total: [store]
  priomon_agent_store_used_ratio: [store]
  priomon_agent_unreadable: [kind]
  priomon_agent_unsent_datagrams_total: [error]
  priomon_agent_uptime_seconds: []
  priomon_agent_waiting_events: []
  priomon_build_info: [version]
  priomon_facts_boot_time_seconds: [node]
  priomon_facts_cores: [node]
  priomon_facts_info: [architecture, container, kernel, node, os, processor]
  priomon_facts_memory_bytes: [node]
  priomon_info: [address, generation, node, release, tag_rack, tag_role]
  priomon_machine_memory_size_bytes: []
  priomon_machine_memory_used_bytes: []
  priomon_machine_storage_size_bytes: [path]
  priomon_machine_storage_used_bytes: [path]
  priomon_machine_storage_used_ratio: [path]
  priomon_node_age_seconds: [node]
  priomon_node_cpu_percent: [node]
  priomon_node_cpu_ratio: [node]
  priomon_node_depth: [node]
  priomon_node_disk_bytes_per_second: [node]
  priomon_node_info: [address, generation, node, release, tag_rack, tag_role]
  priomon_node_load: [node]
  priomon_node_memory_percent: [node]
  priomon_node_memory_ratio: [node]
  priomon_node_network_bytes_per_second: [node]
  priomon_node_open_files: [node]
  priomon_node_queue: [node]
  priomon_node_state: [node, state]
  priomon_node_storage_percent: [node]
  priomon_node_storage_ratio: [node]
  priomon_node_up: [node]
  priomon_state: [node, state]
  priomon_up: [node]
