groups:
  # Each node once, however many agents are scraped.
  - name: priomon-nodes
    rules:
      # A cut-off agent holds everybody dead, so what it says of others does not count.
      - record: node:priomon_node_up:max
        expr: max by (node) (priomon_node_up unless on (instance) priomon_agent_cut_off == 1)
      - record: node:priomon_node_up:min
        expr: min by (node) (priomon_node_up unless on (instance) priomon_agent_cut_off == 1)
      - record: node:priomon_node_age_seconds:min
        expr: min by (node) (priomon_node_age_seconds)
      # Of each node, the agent that heard of it last: its values are the newest.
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

  - name: priomon
    rules:
      - alert: PrioMonNodeDown
        expr: node:priomon_node_up:max == 0 and on (node) priomon_node_state{state="dead"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} is down."
          description: It answers no agent. It crashed, or the network cuts it off.
      - alert: PrioMonNodeLeft
        expr: node:priomon_node_up:max == 0 and on (node) priomon_node_state{state="left"} == 1
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.node }} has left the cluster."
          description: Somebody stopped its agent, and nobody watches the machine now. This ends when the agent starts again, or after a day.
      - alert: PrioMonNodeSilent
        expr: min by (node) (priomon_node_age_seconds unless on (instance, node) priomon_node_up == 0) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Nothing new is known of {{ $labels.node }} for {{ $value | humanizeDuration }}."
          description: Where the agents run without a failure detector, it may be down. 60 s is twice the longest silence of cpu.
      - alert: PrioMonAgentCutOff
        expr: priomon_agent_cut_off == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The agent at {{ $labels.instance }} reaches no other node."
          description: Either all others are down, or it is cut off. Are its seeds right, does UDP pass, does it have the cluster's key?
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
          description: It shows its address until the other one has left. Give each a name of its own with --name.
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
          description: unknown_key is a node that missed a rotation; other_cluster one with other metrics or another cluster's name.
      - alert: PrioMonMetricMissing
        expr: min by (node, metric) (priomon_node_metric_missing_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} has not measured {{ $labels.metric }} for {{ $value | humanizeDuration }}."
          description: The log of its agent says why.
      - alert: PrioMonStorageFull
        expr: node:priomon_node_storage_ratio:newest > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Storage of {{ $labels.node }} is {{ $value | humanizePercentage }} full."
      - alert: PrioMonMemoryFull
        expr: node:priomon_node_memory_ratio:newest > 0.95
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Memory of {{ $labels.node }} is {{ $value | humanizePercentage }} full."
