// The shapes of the agent's responses. docs/reference/http-api.md describes their keys.

/** Selects the colour and the symbol of a state. */
type Tone = "fine" | "warn" | "bad" | "gone" | "paused" | "planned";
type Children = import("preact").ComponentChildren;
type Json = Record<string, any>;

interface Metric {
  name: string;
  unit: string;
  bound: number;
  scale?: string;
  listed?: boolean;
}

type Reading = [value: number, low: number | null, high: number | null];

interface Machine {
  name: string;
  address: string;
  behind: string | null;
  tags: Record<string, string>;
  release: string | null;
  state: "alive" | "suspect" | "dead" | "left" | null;
  self: boolean;
  severity: Tone;
  /** In the order of `Cluster.metrics`. */
  values: (Reading | null)[];
  /** Times on the page's monotonic clock; see `secondsSince`. */
  sampledAt: number | null;
  stateChangedAt: number | null;
}

interface MachineSummary {
  os: string | null;
  cores: number | null;
  memory_bytes: number | null;
  boot_unix_seconds: number | null;
  reboot_pending: boolean;
  running_containers: number;
  stopped_containers: number;
  /** On the fullest file system. */
  free_bytes: number | null;
}

interface FileSystemUsage {
  path: string;
  size_bytes: number;
  used_bytes: number;
  percent: number;
  metric: string | null;
}

interface Subject {
  kind: string;
  name: string;
}

/** Identifies a check or heartbeat. Only a machine's own checks have a `node`. */
interface CheckId {
  name: string;
  node?: string | null;
}

type CheckState = "up" | "warning" | "down" | "unknown" | "paused";

interface CheckResult {
  node: string;
  location: string;
  state: CheckState;
  reason: string;
  response_seconds: number | null;
}

interface Check extends CheckId {
  kind: string;
  target: string;
  group: string | null;
  public: string | null;
  depends: string[];
  state: CheckState;
  reason: string;
  paused: boolean;
  in_maintenance?: boolean;
  depends_on?: string[];
  every_seconds: number | null;
  response_seconds: number | null;
  certificate_expires: number | null;
  results: CheckResult[];
  uptime: Record<string, number | null>;
  observed_seconds: Record<string, number>;
  days: (number | null)[];
  stateChangedAt: number | null;
}

interface Run {
  id: string;
  result: "succeeded" | "failed" | "unfinished" | "running";
  exit_code: number | null;
  machine: string | null;
  started: number | null;
  ended: number | null;
  duration_seconds: number | null;
  has_output: boolean;
}

interface Notice {
  id?: string;
  /** The `id` of the alert that explains this one. */
  cause?: string | null;
  /** The `id` of a notice that says the same for another rule. */
  repeats?: string;
  node: string;
  subject?: Subject;
  check?: CheckId;
  severity: "bad" | "warn";
  text: string;
  rule: string;
  metric?: string;
  /** Where a firing alert about a threshold ends, such as "at 85%". */
  resolves?: string | null;
  silenced?: boolean;
  startedAt: number;
}

interface Incident {
  id: string;
  rule: string;
  node: string;
  subject: Subject;
  severity: string;
  title: string;
  started: number;
  ended: number | null;
  /** Whether it has ended, but the all-clear has not been sent. */
  is_recovering: boolean;
  /** The parts of it in which its condition held. */
  periods: [start: number, end: number | null][];
  reason: string | null;
  cause: string | null;
  in_maintenance: boolean;
  /** The incidents that this one explains, once they are grouped. */
  effects?: Incident[];
}

interface Job {
  name: string;
  due: number | null;
  /** The latest first. */
  runs: Run[];
}

interface Silence {
  nodes: string;
  subject: string;
  rule: string;
  reason: string;
  seconds: number;
}

interface Maintenance extends Silence {
  id: string;
  starts_unix_seconds: number;
  ends_unix_seconds: number;
  is_active: boolean;
}

interface Series {
  mean: (number | null)[];
  low: (number | null)[];
  high: (number | null)[];
}

/** Everything that /v1/live has sent so far. */
interface Cluster {
  cluster: string;
  self: string;
  version: string;
  headline: string;
  unix_seconds: number;
  port: number;
  has_history: boolean;
  /** The agent has just started, resumed or rejoined, so it may lack some notices. */
  is_catching_up: boolean;
  may_change: boolean;
  login: "admin" | "reader" | null;
  cost: Json;
  data: Json;
  metrics: Metric[];
  notices: Notice[];
  machines: Map<string, Machine>;
  summaries: Map<string, MachineSummary>;
  /** Checks and heartbeats, by `checkKey`. The map is replaced whenever one of them changes. */
  checks: Map<string, Check>;
}
