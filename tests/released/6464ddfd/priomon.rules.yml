groups:
  # One series per node, however many agents are scraped.
  - name: priomon-nodes
    rules:
      # An isolated agent considers all other nodes dead, so its view is ignored.
      - record: node:priomon_node_up:max
        expr: max by (node) (priomon_node_up unless on (instance) priomon_agent_cut_off == 1)
      - record: node:priomon_node_up:min
        expr: min by (node) (priomon_node_up unless on (instance) priomon_agent_cut_off == 1)
      - record: node:priomon_node_age_seconds:min
        expr: min by (node) (priomon_node_age_seconds)
      # For each node, select the agent with the newest values.
      - record: instance_node:priomon_node_age_seconds:newest
        expr: priomon_node_age_seconds == on (node) group_left () node:priomon_node_age_seconds:min
      - record: node:priomon_node_cpu_ratio:newest
        expr: max by (node) (priomon_node_cpu_ratio and on (instance, node) instance_node:priomon_node_age_seconds:newest)
      - record: node:priomon_node_memory_ratio:newest
        expr: max by (node) (priomon_node_memory_ratio and on (instance, node) instance_node:priomon_node_age_seconds:newest)
      - record: node:priomon_node_network_bytes_per_second:newest
        expr: max by (node) (priomon_node_network_bytes_per_second and on (instance, node) instance_node:priomon_node_age_seconds:newest)
      - record: node:priomon_node_storage_ratio:newest
        expr: max by (node) (priomon_node_storage_ratio and on (instance, node) instance_node:priomon_node_age_seconds:newest)
      - record: node_item:priomon_health_problem:newest
        expr: max by (node, kind, name, state, accepted, preexisting) (priomon_health_problem and on (instance, node) instance_node:priomon_node_age_seconds:newest)

  # One series per check. The label node is set only for a check in a machine's own settings.
  - name: priomon-checks
    rules:
      - record: check:priomon_check_up:max
        expr: max by (check, node) (priomon_check_up unless on (instance) priomon_agent_cut_off == 1)

  - name: priomon
    rules:
      - alert: PrioMonNodeDown
        expr: node:priomon_node_up:max == 0 and on (node) priomon_node_state{state="dead"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} is down."
          description: No agent can reach it. It has crashed or lost its network connection.
      - alert: PrioMonNodeLeft
        expr: node:priomon_node_up:max == 0 and on (node) priomon_node_state{state="left"} == 1
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.node }} has left the cluster."
          description: Its agent was stopped, so the machine is not monitored. This resolves when the agent starts again, or after a day.
      - alert: PrioMonNodeSilent
        expr: min by (node) (priomon_node_age_seconds unless on (instance, node) priomon_node_up == 0) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "No update from {{ $labels.node }} for {{ $value | humanizeDuration }}."
          description: If the agents run without a failure detector, it may be down. A live node publishes cpu at least every 60 s.
      - alert: PrioMonAgentCutOff
        expr: priomon_agent_cut_off == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The agent at {{ $labels.instance }} reaches no other node."
          description: Either all other nodes are down, or this one is isolated. Check its seeds, its firewall and its key.
      - alert: PrioMonClusterSplit
        expr: count(node:priomon_node_up:max != node:priomon_node_up:min) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The scraped agents disagree on whether {{ $value }} nodes are alive."
          description: The network is split. Compare the view of each instance in priomon_node_up.
      - alert: PrioMonDuplicateName
        expr: max by (node) (priomon_node_info{node=~".+@.+:[0-9]+"} and on (instance, node) priomon_node_up == 1) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has the same name as another machine."
          description: It is shown with its address until the other one leaves. Give each machine a unique --name.
      - alert: PrioMonAgentDown
        expr: up{job="priomon"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The agent at {{ $labels.instance }} cannot be scraped."
          description: The cluster stays visible through the other targets.
      - alert: PrioMonDatagramsRefused
        expr: sum by (instance, cause) (rate(priomon_agent_dropped_datagrams_total[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The agent at {{ $labels.instance }} refuses datagrams: {{ $labels.cause }}."
          description: unknown_key means that a node missed a key rotation. other_cluster means a different cluster name or different metrics.
      - alert: PrioMonMetricMissing
        expr: min by (node, metric) (priomon_node_metric_missing_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has not measured {{ $labels.metric }} for {{ $value | humanizeDuration }}."
          description: See the log of its agent for the reason.
      - alert: PrioMonStorageFull
        expr: node:priomon_node_storage_ratio:newest > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Storage of {{ $labels.node }} is about {{ $value | humanizePercentage }} full."
          description: "This value can be off by its error bound. `priomon show {{ $labels.node }}` gives the range."
      - alert: PrioMonMemoryFull
        expr: node:priomon_node_memory_ratio:newest > 0.95
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Memory of {{ $labels.node }} is about {{ $value | humanizePercentage }} full."
          description: "This value can be off by its error bound. `priomon show {{ $labels.node }}` gives the range."
      - alert: PrioMonCheckDown
        expr: check:priomon_check_up:max == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.check }}{{ with $labels.node }} on {{ . }}{{ end }} is down."
          description: The check failed, or the heartbeat is late or reported a failure. `priomon check list` gives the reason.
      - alert: PrioMonCertificateExpiring
        expr: min by (check, node) (priomon_check_certificate_expiry_timestamp_seconds) - time() < 86400
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.check }} has less than a day left."
          description: Even six-day certificates are normally renewed before this. For longer ones, raise the threshold.
      - alert: PrioMonHealthProblem
        expr: max by (node, kind, name, state) (node_item:priomon_health_problem:newest{state!="unknown", accepted="false", preexisting="false"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.name }} on {{ $labels.node }}: {{ $labels.state }}."
          description: "`priomon show {{ $labels.node }}` gives the reason."
