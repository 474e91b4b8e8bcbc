priomon: [Check, CheckResult, Event, Facts, Health, HealthItem, NoMatchError, Node, PriomonError, checks, events, facts, health, nodes, pick]
priomon.plugins: [ChannelError, DetectionSettings, Detector, DetectorActions, Filter, GossipSettings, Means, Message, Metric, NEVER, Outbox, Peer,
  Priority, Replica, SECOND, Scuttlebutt, Strategy]
priomon_sim: [ArrayProtocol, Protocol, Run, RunEvent, Seconds, Share, Size, Sweep, hook, load, parameter, reopen, run, sweep]
priomon_sim.protocols: [Cyclon, Flood, GossipSub, HyParView, Plumtree, Pull, Push, PushPull, PushSum, PushSumNode]
