priomon: [TYPE_CHECKING]
priomon.command: [MORE, look]
priomon_core: [Former, IS_COMPILED, MODULES, NAMES, ROOT, missing]
priomon_core.beliefs: [ANOTHER, Belief, CALM, CONFIRMATIONS, Claims, DAMPING, DOUBT, Died, Event, Flapping, Forgotten, Joined, LAST_CALLS, LATELY,
  Left, MOST_CALLS, MOST_CLAIMS, MOST_DEPARTED, Membership, Refusal, Refuted, Restarted, Stalled, Suspected, Suspicion, TIDY]
priomon_core.cells: [copy_ints, copy_longs, count_known, first_above, from_cell, ints, ints_of, longs, longs_of, lowest, nearest, release]
priomon_core.config: [DETECTORS, DetectionSettings, FILTERS, GossipSettings, Kind, NEVER, NO_LIMIT, OWN, SEAL_OVERHEAD, SECOND, STRATEGIES, UDP_IPV4_HEADERS,
  setting]
priomon_core.errors: [MemberError, PriomonError, QueryError, SampleError, SettingError, VersionOverflowError, WireError]
priomon_core.filter: [Bounded, Filter, Foreign, Gate, HICCUP, Publisher, Rule]
priomon_core.identity: [Address, BY_NAME, Description, Identity, KEY_BITS, KEY_BYTES, LARGEST_BUDGET, LARGEST_GENERATION, LONGEST, LONGEST_NAME,
  MARKS, NOWHERE, OLDER, ONE_STORAGE, Release, TAG, THIS, WRITTEN_OUT, address_behind, checked_tag, cut, describe, drawn_address, home_of, is_plain,
  machine_of, origin_key, packed, read, router_of, short, shortened, usual]
priomon_core.incidents: [Account, Announcements, CALM, CHECKED, CLAIM, CLAIMED, CLUSTER, CUT_OFF, DOWN, Difference, GATHER, Known, LASTING, LISTEN,
  LONG, LONGEST_TELLING, MACHINES, MEMORY, MOST_CALLED, MOST_DOUBLINGS, Missing, Notifier, Outages, PATIENCE, REMINDED, RENEW, RETRY, RETURN,
  SETTLE, SETTLED, SILENT, SOON, STEP, Said, Turn, age, announced, is_missed, kind_of, living, read]
priomon_core.links: [EXPIRY, FULL, Flow, Heartbeat, LARGEST_COUNT, LARGEST_PULSE, Link, MOST_AHEAD, MOST_MISSING, MOST_SLACK, NUMBERS, PATIENCE,
  REST, SLACK, YOUNG]
priomon_core.members: [ABSENCE, GUEST, MISSING, MOST_MEMBERS, Member, PATIENCE, QUIET, REMOVED, Roll, SPREAD]
priomon_core.messages: [ACCUSATIONS, Answer, Ask, BUCKET_BYTES, BUSY, Buckets, CALL_SUBJECTS, Call, Claim, Correction, DELTA_HEADER, DETOUR, DIGEST_HEADER,
  Delta, Detour, Digest, Feedback, HEADER, LARGEST_INCARNATION, Message, NUMBER_BYTES, Notes, PUSH_HEADER, Pulse, Push, Query, Selection, State,
  Summary, Update, age_code, age_of, buckets_size, claim_size, claims_size, delta_of, fields, introduction_excess, selection_size, telling]
priomon_core.metrics: [ABSENT, BATTERY, BUILT_IN, CPU, DISK, FAILING, GPU, GPU_MEMORY, GPU_TEMPERATURE, LARGEST_EXPONENT, LARGEST_LEVEL, LARGEST_SILENCE,
  LOAD, LONGEST_SILENCE, MAX_METRICS, MEMORY, Metric, NETWORK, Priority, SMALLEST_BOUND, STEPS_PER_BOUND, STORAGE, SWAP, TEMPERATURE, USUAL]
priomon_core.news: [Audience, Entries, INTRODUCED, Log, Workspace, classify, cut, entries, fit, gaps_in, has_alarm, leaps, rank, take]
priomon_core.node: [GossipNode, HANDLERS]
priomon_core.notes: [EAGER, FANOUT, HEADROOM, LARGEST_COUNTER, LAST, LONGEST_LIFE, LONGEST_NOTE, MOST_NOTES, MOST_PIECES, Note, Notebook, SELDOM,
  YOUNG, flaw]
priomon_core.octets: [CLAIMS, DESCRIBED, IPV4, IPV6, NEGATIVE, Reader, put_bits, put_claims, put_identity, put_integer, put_level, put_text, put_varint,
  put_versions]
priomon_core.pace: [ALARMS, Backoff, CONTACTS, ENTRY, ETHERNET, HEADERS, LINKS, LONGEST, MONTH, OWN_ALARMS, PAID, PUSH, ROUTINE, RateLimit, TokenBucket,
  budget_for, pace_of, thrift]
priomon_core.reads: [COUNTED, FIRST, Finder, Held, LEAST, Level, MOST_AT_ONCE, MOST_READS, NUMBER_END, Outcome, Patience, Read, Reads, parse_level]
priomon_core.relays: [CALLS, Directory, FEW, FORMAT, HOLE, Relays]
priomon_core.renewal: [ASK_AGAIN, BURST, LEAP, MILLISECOND, PATIENCE, PAUSE, REPEAT, Renewal]
priomon_core.repair: [COUNT, END, ENTRY, INTERVAL, LARGEST_SLACK, LULL, ORIGINS_PER_BUCKET, PATIENCE, PORTION, Repair, Scuttlebutt, Transfer]
priomon_core.replica: [AgentReplica, Holdings, MOST_EVENTS, MOST_ORIGINS, QUESTIONS, Replica]
priomon_core.strategy: [Receiver, Strategy, create, needs_streams, nobody, strategies_that_send]
priomon_core.swim: [Awareness, Detector, Means, Probe, ROUNDS, Swim, WORST]
priomon_core.table: [AGE_BYTES, ASK, LARGEST_VERSION, LongRow, Row, Values, answer, blank, both, buckets, bytes_of, checksum, complete, covered,
  cut_digest, differ, fulfil, level_size, long_row_of, merge, mix, present, refuse, roster, row_of, snapshot, supersede, take_requests, unwritten,
  varint_size, withhold]
priomon_core.tree: [ALARMS, COMPARISON, EARLY_SENDS, EXPLORE, FEWEST_LINKS, FIRST_SEARCH, KEEPALIVE, LOSSY, PRUNES, Paces, TRICKLE, Tree]
priomon_core.watch: [AFTER_RETURN, CATCH_UP, FAREWELLS, LONGEST_SILENT, MOST_CONTACTS, MOST_RETRIES, Rotation, SILENT, WITNESSES, Watch]
priomon_core.why: [name_of, told, why]
priomon_core.wire: [Codec, KEY_END, MOST_BITS, SEALED, SMALLEST_NOTE, cluster_tag, put_news, put_note, put_pulse, put_update, take_note, take_pulse,
  take_update]
priomon_core.words: [FORMULA, all_for_terminal, for_header, for_spreadsheet, for_terminal, in_words, listed, time_in_words]
priomon_lab: []
priomon_lab.cli: []
priomon_lab.cli.agent: [agent]
priomon_lab.cli.cluster: [INTERRUPTED, OUTSIDE, cluster]
priomon_lab.cli.main: [main]
priomon_lab.cli.orchestrate: [PORT, orchestrate]
priomon_lab.cli.record: [record]
priomon_lab.experiment: []
priomon_lab.experiment.api: [ExperimentApi, LARGEST_BODY, UNASKED]
priomon_lab.experiment.assignment: [Assignment, LONGEST_PATIENCE, LONGEST_RUN, SHORTEST_STEP, read_assignment]
priomon_lab.experiment.json_fields: [from_json, refuse, to_json, types_of]
priomon_lab.experiment.participant: [Participant, hand_over, stand_still]
priomon_lab.experiment.traced_agent: [FixedPeers, TracedAgent]
priomon_lab.orchestrator: []
priomon_lab.orchestrator.agents: [AGAIN, ANSWER, AT_ONCE, AgentError, Member, WAIT, find_agents]
priomon_lab.orchestrator.archive: [AbsentError, Archive, MEDIA_TYPES, Results]
priomon_lab.orchestrator.fleet: [ANY_PORT, AgentProcess, Fleet, GRACE, LAST_LINES, MOST_AGENTS, START, StartError, check_size, start_agents]
priomon_lab.orchestrator.history: [ABSENT, History, LIVE, published_by]
priomon_lab.orchestrator.live: [ENDING, LEAD, LEAD_PER_NODE, LONGEST_LEAD, LiveError, LiveRun, PATIENCE, POLL, SILENCE, check]
priomon_lab.orchestrator.pages: [REASONS, TEMPLATES, explain, figure, page, percent]
priomon_lab.orchestrator.progress: [MOST_LINES, MOST_POINTS, Progress, RUNNING]
priomon_lab.orchestrator.runs: [ConflictError, Runs, check_writable]
priomon_lab.orchestrator.scenarios: [choices, locate]
priomon_lab.orchestrator.server: [EVERY, FILM_POLICY, LARGEST_FORM, RESULT_POLICY, STATIC, STATUS, Site, create_app, read_order, tell]
priomon_lab.orchestrator.traces: [NOTHING, Traces]
priomon_lab.orchestrator.validation: [execute_live, validate]
priomon_lab.recorder: [ADVICE, COLUMNS, Clock, FLUSH_INTERVAL, Recording, RecordingError, STDOUT, STOP_LATENCY, measure, open_sink, record]
priomon_node: []
priomon_node.agent: [ANSWER, Agent, MOST_FORMER, MOST_REFUSED, MOST_STRANGERS, REFUSAL, STANDSTILL, Tracer, UNANSWERED]
priomon_node.alerts: [ChannelError]
priomon_node.alerts.alerts: [Alert, Alerts, COLOURS, EXPLAINED, FEW, LOOK_AHEAD, MOST_CALLED, MOST_DISKS, PATIENCE, SHOWN, follow, fullest, in_a_sentence]
priomon_node.alerts.channel: [CHANNELS, Channel, FILE, Message, PORTS, Part, SEND, TIMEOUT, TOPIC, read_channels]
priomon_node.alerts.conditions: [AGAIN, CALLED, CYCLES, Conditions, EARLIER, Finding, Forecasts, GONE, LARGER, LEAST, MAY_REST, PARTS, SHIFT,
  TRUST, Trend, WINDOWS, forecast, repeats, trend]
priomon_node.alerts.messenger: [AGAIN, BACK, LONG, LONGEST_PAUSE, LOOK, MOST_LINES, Messenger, Outlet, REPEAT, REPEATED, Result, compose, part,
  test]
priomon_node.alerts.rules: [ALARM, AWAY, BUILT_IN, CONDITIONS, DOWN, FIELDS, HOUR, LONGEST_NAME, MINUTE, MOST_BYTES, NAME, NOT_MEASURED, READERS,
  Rule, SAME_NAME, SEVERITY, SHARES, in_force, read_rule, read_rules, rule_for]
priomon_node.alerts.send: [BUSY, LONGEST_ANSWER, LONGEST_TEXT, NTFY, PRIORITIES, RETURN, STANDS, TAGS, TAKEN, TIMEOUT, TYPES, alertmanager, apprise,
  command, look_again, mail, main, ntfy, post, shortened]
priomon_node.alerts.shared: [PREFIX, SHAREABLE, SILENCE, Shared, Silence, UPKEEP, WORN, end, silence, silences]
priomon_node.cli: [Imported, SECTIONS, Verbs, completion, examples]
priomon_node.cli.alerts: [ADVICE, Listing, SENDING, alerts, list_alerts, notify, rule, rules, silence, test]
priomon_node.cli.ask: [Duration, HIDDEN, MARGIN, NO_INVITATION, READING, asking, columns, forget, healthcheck, invite, leave, names, nearest,
  nodes, pick, query, show, status, top, watch, why]
priomon_node.cli.doctor: [APART, AWAY, Finding, WITNESSES, doctor, examine]
priomon_node.cli.history: [DAY, HOUR, PATIENCE, STEPS, WIDTH, history, moment]
priomon_node.cli.join: [ATTEMPTS, LOOK, PATIENCE, PAUSE, REPLACE, can_take_over, hand_over, join]
priomon_node.cli.run: [LAST_MOMENT, conceal, config, flags, found_here, keygen, keys, load_usual, or_exit, presets, reader, run, serve, warn]
priomon_node.cli.up: [ENTER, HOMES, HOUR, INVITE, KEY, LOG, MACHINES, PACKAGE, PROGRAM, READ, SERVICE, SUDO_FINDS, TEMPLATE, UNIT, USUAL, adopt,
  cache_bytecode, check, client_of, command, down, greet, greeting, has_systemd, install, is_active, keep_channels, local_greeting, make_key,
  options_of, password_of, refuse_second, running, scheme_of, start, unit, up]
priomon_node.client: [Answer, Client, ClientError, KEPT, PATIENCE, ReleaseError, SILENCE, SilentError, UNSAID]
priomon_node.cluster: [COMPARISONS, CONDITION, Event, NoMatchError, Node, PREFIXES, TAG, UnknownMetricError, choose, connect, events, host_of,
  nodes, pick, place_of, unknown]
priomon_node.health: [BROKEN, DatagramErrors, FEW, LEAST_SILENT, LEAST_STUCK, LIKELY, LOOK, MISSED, MOST_PEERS, Problem, RECENT, RETURNED, SILENT,
  UNHEARD, UNREAD, UNSENT, name_of, problems, stuck, tell, until_broken]
priomon_node.history: []
priomon_node.history.archive: [ADVICE, Archive, ArchiveError, BUSY, DAMAGED, LONGEST_WORK, MARK, MIGRATIONS, MOST_ASIDE, RepairedError, SETTINGS,
  SHRINK, TABLES]
priomon_node.history.blocks: [Block, EXACT, Happening, NodeTrack, Span, Steps, TICK, TICKS, TIERS, Tier, TrackError, TrackWriter, chart, condense,
  declare, declared, fill, meaning, read_track, rounded, stretches, zigzag]
priomon_node.history.keeper: [AGAIN, APART, ARRIVING, CHOICE, Gaps, History, LONGEST, LONGEST_TEXT, LONGEST_TRACK, LOOK, MOST_EVENTS, MOST_TOLD,
  PATIENCE, PAUSE, ROUNDS, Recorder, SAME, SEVERAL, SHOWN, SPAN, STARTS, TOGETHER, UNNOTICED, WAITING, WRITE, grouped, packed, told_once, unpacked]
priomon_node.history.salvage: [BELOW, BLOB, DEEPEST, FLOAT, INNER, INNER_INDEX, INNER_TABLE, INTEGERS, LARGEST, LARGEST_IN_TABLE, LEAF_INDEX,
  LEAF_TABLE, LONGEST, MAPPED, ONE, PAGE, Pages, SMALLEST, ZERO]
priomon_node.home: [Home, URL, home, url, user_home]
priomon_node.logs: [BURST, Brief, CONFLICT, DOWN, EVENTS, GREEN, JsonFormatter, KINDS, Kind, Log, MOST_KINDS, NO_AGENT, PAUSE, PLAIN, RED, REFILL,
  RateLimit, TextFormatter, UP, WARNING, YELLOW, fields_of, kind_of, raise_error, renewed, sentence, told, word_for]
priomon_node.measure: [Closed, Collector, Counters, ENTRY, EVERY, LARGEST_READ, ROOT, Source, content, cores, entries, number, parsed, word]
priomon_node.measure.battery: [Battery, MOST]
priomon_node.measure.custom: [CHECK, DECLARED, EVERY, MetricSource, READERS, SOURCES, read_metrics]
priomon_node.measure.gpu: [ASLEEP, Card, Graphics, LIBRARY, MS, NVIDIA, Nvidia, NvmlError, SLOWS_DOWN, known, library, mean]
priomon_node.measure.heat: [COLDEST, HOTTEST, Heat, LEAST_CRITICAL, MARGIN, MOST_CRITICAL, OTHERS, PROCESSORS, Thermometers, WHOLE, ZONES]
priomon_node.measure.network: [FASTEST, LOOPBACK, MONITORS, Network, REJECT, counted]
priomon_node.measure.samples: [AWAKE, FULL, Found, Machine, Samples, equip, find, found_by_agents, kinds, this_machine]
priomon_node.measure.storage: [DEEPEST, Disks, FASTEST, FileSystem, LEAST, MOST, Mount, PASSING, REMOTE, SECTOR, Storage, WRITABLE, ask, called,
  further, mounted, parse_mounts]
priomon_node.measure.system: [COUNTED, Container, Cpu, IDLE, KB, Load, Memory, Room, Use]
priomon_node.network: [Latest]
priomon_node.network.address: [ANYWHERE, Interface, NOWHERE, OwnAddress, SCARCE, interface_of, is_local, lookup, own_host_anywhere, own_host_towards,
  resolve]
priomon_node.network.handshake: [CHECK_LENGTH, FORMAT, GROUP, ID_LENGTH, NONCE, PUBLIC_LENGTH, REQUEST_LENGTH, Request, SECRET_LENGTH, SIMILAR,
  answer, code_of, id_of, invitation_of, opened, secret_of]
priomon_node.network.invitations: [FILE, Invitation, InvitationError, Invitations, LONGEST, MOST, MOST_KEYS, MOST_SEEDS, MOST_USES, RETRY]
priomon_node.network.keys: [COMMENT, ID_LENGTH, KEY_LENGTH, Key, Keyring, KeyringError, NONCE_LENGTH, VARIABLES, read_secrets, write_key]
priomon_node.network.nat: [ANSWER, ASKED_AGAIN, ATTEMPTS, AddressTracker, FORMAT, FROM_RELAY, GLANCE, HINTED_AGAIN, KNOWN, LOOK, MOST_ASKED, MOST_ELSEWHERE,
  MOST_HINTED, NEARBY, NUMBER_LENGTH, NatProbe, NatProbes, PATIENCE, QUESTION_LENGTH, RETRY, Routes, THERE, TO_RELAY, TRY, detour, reaches]
priomon_node.network.other_releases: [ANSWER, FIRST, FORMAT, LATELY, MOST, OtherReleases, PAUSE, QUESTION, TOO_OLD, advice]
priomon_node.network.peers: [LARGEST_ANSWER, LOOK_UP, LOOK_UP_ALONE, MOST_REMEMBERED, Neighbours, Peers, look_up_seeds, neighbours]
priomon_node.network.seal: [JUMP, LONGEST_USE, MOST_DATAGRAMS, MOST_SENDERS, ReplayGuard, SENDER_LENGTH, Seal, WINDOW]
priomon_node.network.udp: [ALL, EVERYBODY, FREE_BIND, GONE, HEAR_ERRORS, IPV6, LARGEST_DATAGRAM, LINK_LOCAL, MAPPED, SocketError, UdpTransport,
  bind, bind_towards, families, family, for_kernel, from_kernel, send_from_new_port, size_on_line]
priomon_node.run: [Change, LAST_ANSWER, LAST_SAVE, NEW_DEVICES, Program, SEARCH, SOON, handle_signals, has_terminal, run]
priomon_node.settings: []
priomon_node.settings.agent: [AgentSettings, FILE_ONLY, KUBERNETES, OTHER_VARIABLES, PREFIX, READERS, SEVERAL, load, show]
priomon_node.settings.former: [Gone, LAB_AGENT, PATHS, SERIES, SETTINGS, VERBS]
priomon_node.settings.values: [FEW, FILE, GOSSIP_PORT, HTTP_PORT, LARGEST_FILE, LONGEST_CLUSTER, SettingWarning, SettingsError, TYPO, Written,
  between, bound, cluster, count, data, duration, each, few, heed, ignore, in_megabytes, is_loopback, megabytes, mistyped, name, name_of, number,
  one_of, parse_address, path, read_file, read_keys, strategy, tag, tags, text, truth, unless]
priomon_node.spending: [Cost, FILE, JUMP, MOST_MONTHS, Month, OLDEST, SAVE, Spending, memory]
priomon_node.state: [CLUSTER, DISKS, GENERATION, Kept, LaterError, MEMBERS, MOST_REMEMBERED, NOTES, PATIENCE, PEERS, SAVE, SavedRoll, State, Stored,
  StoredError, WHO_WAS_THERE, end_former_name, kept_of, make_private, peers_of, put_aside, replace_file, restore_members, restore_notes, unchanged]
priomon_node.supervisor: [CALM, LONGEST_PAUSE, MOST_FAULTS, PAUSE, Service, Supervisor]
priomon_node.top: []
priomon_node.top.here: [ADVICE, FIRST, KEPT, LEAST, ThisMachine]
priomon_node.top.screen: [DETAILS, FEWEST, HELP, HIGHEST, IDLE, KEYS, KEYS_ALONE, KEYS_FOUND, KEYS_OPENED, KEYS_TYPING, LOWEST, NARROWEST_PANEL,
  Picture, ROOMY, WRITTEN, live, machine, picture, points]
priomon_node.top.sources: [Agent, Asking, Details, EVERY, FRESH, HOUR, Nearest, News, Past, Source]
priomon_node.top.table: [AGE, BETWEEN, GAP, INVITE, Layout, MARGIN, MARKS, NAME, NARROWEST, NARROWEST_PAPER, NARROWEST_SCREEN, NUMBER, PERCENT,
  SHORTEST_BAR, SHORTEST_NAME, SILENT, Table, View, WORST, called, concerns, head, inside, joined, layout, listed, needed, opened, ordered, paper,
  place, position, press, reading_in_words, standing, table]
priomon_node.top.terminal: [BAD, BOLD, CHOSEN, COLOURS, DIM, EIGHTHS, GIVE_BACK, HALVES, KEY, KEYS, NO_SIZE, PLAIN, REST_OF_KEY, SIMPLE, Screen,
  TAKE, WARN, apart, bar, curve, cut, keys, left, plain, right, shortened, taken, width, writing]
priomon_node.waiting: [GLANCE, KILL_PATIENCE, LARGEST_ANSWER, LONGEST_COMPLAINT, SECRETS, TimedWorker, Worker, beat, beat_with, bounded, next_beat,
  output]
priomon_node.web: []
priomon_node.web.access: [API, COMMANDS, COOKIE, FOREIGN, FORWARDED, Gate, HEADERS, HEALTH, LOOKS, MOST_REQUESTS, NO_COMMANDS, OPEN, OUR_COOKIE,
  admit, cookie, is_foreign, let_in]
priomon_node.web.api: [Api, DAY, LARGEST_BODY, LONGEST_HISTORY, LONGEST_READ, MOST_POINTS, MachineName, ORDER, REFUSALS, ROUTES, WILDCARD, answers,
  create_app]
priomon_node.web.pages: [AGAIN, ESCAPED, FOLDER, LARGEST_FORM, POLICY, Pages, TYPES, explain, files, wants_page]
priomon_node.web.prometheus: [CONTENT_TYPE, COUNTERS, DEPARTED, DETAILED, FORMER, FORMER_UNITS, NODES, STARTED, UNITS, exposition, families, family_of,
  targets]
priomon_node.web.server: [App, BACKLOG, Certificate, Connection, GRACE, MOST_CONNECTIONS, OTHER_FILES, PATIENCE, PAUSE, PIECE, Server, application,
  listen, most_connections, read_body, serve]
priomon_node.web.streams: [EventSource, GZIP, HEARTBEAT, PACE, STREAMS, Stream, Subscription, event_stream, news]
priomon_node.web.tokens: [LONGEST_VISIT, MAKE, Right, TICKET_LIFE, TOKEN_VARIABLES, Tokens, find_token, own_keys, read_token, ticket_of, token_of]
priomon_node.web.view: [Changes, DIGITS, FULL, Machine, Reading, SEVERITIES, answer, interval, machine, machines, metrics, nodes, overview, status,
  unready, value, why]
priomon_results: []
priomon_results.compare: [CompareError, Comparison, KNOWN_OF_RUNS, LEVEL, MODES, MOST_SEEDS, NAMED_SETTINGS, POWER, Row, SAME_DURATION, beyond,
  check_comparable, chosen_groups, compare, comparison, labels, latest_group, settings_of, two_groups]
priomon_results.detection: [CIRCUMSTANCES, Detection, FalsePositive, MOST_NAMES, TIMES, Verdicts]
priomon_results.every_update_once: [AGE, DATAGRAM, FULL, HEADERS, NAME, PUSH_HEADER, every_update_once, level_sizes, mask_size, varint_sizes]
priomon_results.files: [OutputError, export, frame, replace_file, write_columns]
priomon_results.histogram: [BINS, Histogram, RATIO, SMALLEST]
priomon_results.measures: [ACCUSED, ALARMS, ALWAYS, BUDGETS, BYTES, COLD, DETECTION, Goal, IN_TIME, Line, MEDIAN, MESSAGES, Measure, OTHER_NAMES,
  QUANTILES, QUERIES, SETTLED_ERROR, SHARES, SINGULAR, SOMETIMES, START, Tolerance, about_start, apart_in_start, error_of, find_name, identifier,
  lines, measures, of_metric, quantity, reported]
priomon_results.observer: [Look, Observer]
priomon_results.pairs: [CHUNK, Distributions, Publications, SAMPLE, count_holders, count_known, measure]
priomon_results.plots: []
priomon_results.plots.by_node: [HEIGHT, LAGS, MOST_LINES, MOST_NAMES, MOST_STEPS, lag_by_node, traffic_by_node]
priomon_results.plots.chart: [Axis, CHARACTER, Chart, GRID, LINE, MARGIN, MUTED, NARROWEST, PALETTE, Panel, Shape, TEXT, WIDTH, Word, in_percent,
  plainly]
priomon_results.plots.distribution: [LOWEST_SHARE, PANELS, REACHED, TITLES, WIDE_TAIL, alarms, distribution, errors, errors_in_bounds, had_alarms,
  queries, spread]
priomon_results.plots.faults: [CURVES, MOST_LINES, SPANS, STOPS, alive, detection, mark_faults]
priomon_results.plots.frontier: [LAG, MOST_COLUMNS, Mark, NODES, ONCE, PAPER, WIDE, charts_of, frontier, growth, scatter]
priomon_results.plots.groups: [UNITS, after_start, arrivals, bands, by_scenario, caption, chart_of, grown, over_seeds, started_cold, unit_of,
  with_rows]
priomon_results.plots.pictures: [FONT, WIDTHS, save, save_as, svg]
priomon_results.plots.run: [MOST_EDGES, MOST_LINKED_TO_ALL, OVERLAYS, PLOTS, Plot, TIMES, draw_all, draw_comparison, topology]
priomon_results.plots.sweep: [BESIDE, MOST_LINES, MOST_NUMBERS, MOST_TICKS, WIDE, WIDE_AXIS, about_points, axis_of, chosen, heat, lines, lines_over,
  overview]
priomon_results.plots.traffic: [BAR, FILTERED, LARGEST_GRID, PUBLISHED, TIME, WIDE_SPREAD, convergence, published_filtered, published_over_time,
  traffic, traffic_by_strategy]
priomon_results.quantiles: [ENOUGH, Estimate, PERCENTILES, QUARTILES, expected, interval_name, median, median_interval, or_none, percentiles,
  quantile, quantiles, quartiles]
priomon_results.queries: [Query, totals]
priomon_results.recording: [FEWEST_FOLLOWED, LAG_STEPS, MOST_CELLS, MOST_LEARNED, MOST_PAIRS, MOST_VERDICTS, NOBODY, NO_LEVEL, Recorder, SAMPLED,
  SCRIPTS, SHORTEST_STEP, followed, interval, levels_of, pack, page, unpack, write_film, write_page]
priomon_results.report: [MOST_SEEDS, over_seeds, sentences, write_report]
priomon_results.saving: [CODEC, COUNT, DIGEST, DIGESTS, DIGEST_SIZE, EXCHANGE, FANOUT, FILTER, HEADINGS, KEY, ORDER, PROTOTYPE, RECORD, RESENDING,
  WORST, measured, prototype_in_json, prototype_in_our_codec, saving_of, saving_of_run]
priomon_results.schema: [APPLICATION_ID, MIGRATIONS, Run, RunHeader, RunRows, TABLES]
priomon_results.spread: [SHARES, Spread, SpreadTracker, alarm_delays, crossings, present, spread_by_class]
priomon_results.steady: [DRIFT, FEWEST, MOST, ROUNDING, Split, Stretch, Stretches, Traffic, truncation]
priomon_results.store: [BATCH_ROWS, BATCH_SECONDS, BUSY_SECONDS, DTYPES, JSON_COLUMNS, LOOK_SECONDS, RunWriter, Store, StoreError]
priomon_results.summary: [Ending, saving, summarise]
priomon_results.sweep: []
priomon_results.sweep.compare: [Difference, EVERYWHERE, MOST_LISTED, SHARED, SMALLEST, SweepComparison, compare_sweeps, differences, holds_sweeps,
  holm]
priomon_results.sweep.report: [MOST_POINTS, WEIGHTS, write_sweep_report]
priomon_results.sweep.store: [Outcome, Point, Sweep, SweepError, begin_sweep, find_sweep, forget_failures, planned_points, record]
priomon_results.sweep.table: [MOST_LEVELS, Row, SHOWN, SweepTable, Weight, columns, grouped, is_number, level, point_section, read_runs, read_table,
  shown, titled, told, weights, with_unit]
priomon_results.sweep.tournament: [BYTES, COLUMNS, Entry, FIGURES, FILTER, RULE, STRATEGY, Standing, UNFILTERED, Verdict, judge]
priomon_results.words: [Findings, NOTHING, NO_FINDINGS, Section, class_name, counted, duration, estimate, in_bytes, less_or_more, number, quantiles,
  seconds]
priomon_sim: []
priomon_sim.bench: [DEGREE, HEADER, LEGS, LONGEST, SHORTEST, VALUES, clock, exchange, store]
priomon_sim.checkers: []
priomon_sim.checkers.history: [Checker, Cluster, Kept, Moment, Sending, UNKNOWN, Weather, held_as]
priomon_sim.checkers.rules: [BytesCounted, Converges, DatagramsFit, DeathsRefuted, HeldWasPublished, MemoryBounded, NoResurrection, NobodyBuriedAlive,
  SLOW_CLOCK, UNLUCKY, VersionsGrow, convergence_time, refutation_time]
priomon_sim.chronicle: [Chronicle, MOST_NAMED, fault_rows, longest_suspicion]
priomon_sim.cli: []
priomon_sim.cli.compare: [OUTSIDE, UNSURE, compare]
priomon_sim.cli.fuzz: [FAILED, check, fuzz]
priomon_sim.cli.incidents: [incidents]
priomon_sim.cli.install: [Simulating, compile_, tell_if_slow]
priomon_sim.cli.main: [EXIT_CODES, FAILED, INTERRUPTED, LOSS, NODES, RUN, RUNS, SECONDS, USAGE, Verbs, bench, chosen_scenarios, clock, exchange,
  export, main, plot, report, run, schema, show, store, validate]
priomon_sim.cli.options: [AS_JSON, DATABASE, OUTPUT, QUIET, SCENARIO, SETTINGS, WHERE, make_folder, on_paper, pairs, running, seed_range, start_workers,
  typed, workers]
priomon_sim.cli.play: [SQLITE, play]
priomon_sim.cli.progress: [show_progress, sweep_progress]
priomon_sim.cli.sweep: [FAILURES, MOST_LISTED, SWEEP, points, saving, sweep, sweep_plot]
priomon_sim.cli.tables: [WIDTH, run_table, show, summary_table, tell]
priomon_sim.cli.tune: [MISSED, SEEDS, tune]
priomon_sim.cli.why: [why]
priomon_sim.clock: [Agenda, Call, Clock, LAST, Scheduled]
priomon_sim.compiling: [Compile, LOOPS, VECTORS, compile_in_place, extensions]
priomon_sim.csv_table: [APART, EPOCHS, File, MOMENT, NOTHING, NUMBER, PREFIXES, SAMPLE, SEPARATORS, Table, TraceError, UNITS, WORTH, key]
priomon_sim.draws: [BURST, BURSTS, COPY, DUPLICATE, FIRST_TIMEOUT, LATENCY, LONGEST_TIMEOUT, LOSS, REORDER, RETRIES, ROUTES, SEGMENT, SEGMENTS,
  SEGMENT_HEADERS, child, delay, normal_quantile, path, transfer, transit, uniform]
priomon_sim.driver: [Arrival, Crossing, Datagram, Driver, NOTHING, NO_DETECTION, Straight, Timer, Transit, stream]
priomon_sim.examine: [AFTERWARDS, CHECKERS, Examination, Examiner, Finding, MOST_LOSS, cluster_of, examine, usual_loss]
priomon_sim.experiment: [COMPARABLE, InterruptedRunError, LIBRARIES, PACKAGES, check_baseline, code_version, describe, draw, execute, machine,
  record, run_all, run_to, stored, without_collector, write_scenario, write_settings]
priomon_sim.faults: []
priomon_sim.faults.actions: [Alters, Cuts, Freezes, Mends, Restores, Skews, Starts, Stops, Thaws, change_links]
priomon_sim.faults.skew: [Clocks, Skew]
priomon_sim.faults.targets: [AMOUNT, EXAMPLES, Targets, ZEROS, called, parse_targets]
priomon_sim.faults.timeline: [AWAKE, Timeline, TimelineError]
priomon_sim.fuzz: [CABLE, KINDS, MARGIN, MOST_MESSAGES, MOST_RUNS, Outcome, QUIET, calm, examine_seed, fuzz, random_scenario, scenario_of, shrink,
  sound]
priomon_sim.goals: [EXAMPLE, GOAL, QUANTITIES, find_measure, measures, parse_goals]
priomon_sim.incidents: [AFTERWARDS, AFTER_POWER, BETWEEN, BOOT, BURIED, CRASHES, DARK, DELAY, DYING, Disk, EVERY, FAILING, FAULTS, FIRST, FLAWS,
  Hearing, LIVES, LOSS, MOMENTS, NODES, NOON, Ordeal, PARTITIONS, People, RESTART, REUNITED, SETTLED, SEVERAL, STAYING, SURELY, UNKNOWABLE, run]
priomon_sim.latency: [CONSTANT, EMPIRICAL, LOGNORMAL, NORMAL, UNIFORM, check_row]
priomon_sim.ledger: [FIRST_DEPTH, Ledger]
priomon_sim.library: [Film, MOST_POINTS, Picture, Run, Sweep, load, reopen, run, sweep]
priomon_sim.links: [ALL, CABLE, FEWEST_PLACES, GROUP, HOLE, LINK, LinkModel, Links, Loss, MOST_NODES, MTU, PER_DATAGRAM, STREAM, Spells, Tally,
  UNREACHABLE]
priomon_sim.lives: [Addresses, BACKLOG, Frozen, Lives, PORT, identities]
priomon_sim.probes: [MILLISECOND, Watch, believed, ending, look, summary, tell, write_ending]
priomon_sim.protocol: [Letter, Protocol, Values]
priomon_sim.queries: [QueryLoad]
priomon_sim.scenario: []
priomon_sim.scenario.checks: [CHECKS, RESERVED, check, findings]
priomon_sim.scenario.data: [Data]
priomon_sim.scenario.document: [GOSSIP, LATENCY, LOSS, SOURCES, STAND_IN, Scenario, UNHASHED, checked, doubt, load, opened, schema, source_of]
priomon_sim.scenario.faults: [Churn, Crash, Degrade, Fault, Lasting, Leave, Partition, Pause, Queries, Restart, Skew, Starve]
priomon_sim.scenario.gossip: [ALL_STRATEGIES, BUILT_IN_METRICS, Detection, Gossip, LARGEST_PAYLOAD, Measure, MetricSettings, SIMULATED]
priomon_sim.scenario.messages: [EXPECTED, TAGS, corrected, explain, locate]
priomon_sim.scenario.network: [Bernoulli, Bursts, Conditions, Constant, Delay, Empirical, GilbertElliott, IDLE_QUEUE, Link, Lognormal, Network,
  Normal, Reorder, Uniform]
priomon_sim.scenario.problems: [LONGEST_SHOWN, Problem, ScenarioError, ScenarioWarning, listed, show, unknown]
priomon_sim.scenario.settings: [ClassName, Settings, Shorthand, T, Word, at_least, descriptions, digest, written]
priomon_sim.scenario.sweep: [Axis, Drawn, NOT_VARIED, Space, Sweep]
priomon_sim.scenario.topology: [BarabasiAlbert, Complete, GraphFile, Grid, MOST_ELONGATED, RandomGeometric, RandomRegular, Ring, Shape, Star,
  WattsStrogatz]
priomon_sim.scenario.units: [BUDGET, DECIMAL_COMMA, DIGITS, DURATION, NUMBER, PLAIN, POSITIVE_DURATION, QUANTITY, Quantity, RATE, SHARE, SIZE,
  between, plain, shares]
priomon_sim.scenario.workload: [AS_RECORDED, Bursts, ColumnMap, Columns, Constant, Diurnal, LEVELS, OrnsteinUhlenbeck, Process, RECORDED, RandomWalk,
  Ranged, Synthetic, TURNS, Trace, USUAL]
priomon_sim.scenario.yaml_source: [BASED, FLOAT, INTEGER, LARGEST_FILE, MOST_NODES, PLAIN, Place, SAID, Source, TAG, UntrustedText, WORDS, dotted,
  read, scalar]
priomon_sim.strategies: []
priomon_sim.strategies.count: [Count, MOST_REMEMBERED]
priomon_sim.strategies.demon: [COUNTER, Counters, Demon, LAST_LEG, NAME, RECORD, REQUEST, Records]
priomon_sim.strategies.phi: [Phi, SIGMA, deviations, listen]
priomon_sim.strategies.rumor: [MOST_UNANSWERED, NO_LINK, Rumor, judge, mark_known, start_count]
priomon_sim.strategies.schedule: [SCHEDULE, Schedule]
priomon_sim.sweeps: []
priomon_sim.sweeps.cluster: [CONNECT_SECONDS, Cluster, ClusterError, OtherCodeError, START_SECONDS]
priomon_sim.sweeps.plan: [Base, MOST_RUNS, OTHERS, Plan, Point, T, TOKEN, WORDS, completed, condition, plan, plan_of, protocols, some]
priomon_sim.sweeps.pools: [ADVICE, GRACE, Pool, Processes, R, RunHangsError, T, THREADS, WorkerDiedError, Workers, compute_all, make_pool, start_server]
priomon_sim.sweeps.run: [FailedRunsError, MOST_DEATHS, MOST_LISTED, MOST_WEIGHED, PilotError, State, causes, estimate, run_sweep, store_plan]
priomon_sim.sweeps.task: [FILES, TimeLimitError, compute]
priomon_sim.topology: [BLOCK, CROWD, Graph, LANDMARKS, LARGEST_TABLE, Others, TopologyError, by_distance, check_connected, circle, disc, distances,
  hops, layout, read_graph]
priomon_sim.trace: [KNOWN, Known, LONGEST_GAP, NODES, Rows, SADF, TIMES, Trace, read_delays, read_trace]
priomon_sim.traffic: [Deliveries, LOGGED, TRACE, Traffic]
priomon_sim.tune: []
priomon_sim.tune.candidates: [BATCH, EXPLORED, LARGEST_MISS, MOST_REPEATS, SamplerError, candidates, estimated, latin, steps]
priomon_sim.tune.report: [DETECTION_TIMES, Found, JOINING, NO_VALUE, PUSHING, agent_settings, write_agent_file]
priomon_sim.tune.search: [GOLDEN, Problem, SHARE, Trial, TuneError, problem, search]
priomon_sim.tune.space: [Axis, FACTORS, GOSSIP, SearchSpace, search_space]
priomon_sim.witness: [Witness, describe, published, troubles]
priomon_sim.workload: [draw, pace_note, replay, replay_note, share_notes, true_values]
priomon_sim.world: [Blueprint, LIFE, PAIR, World, build, draft, inject, memory_left]
