// Response types of the local API for health checks and probes.

import type { HomeFacts } from '../rules/jobs/platform/home-facts.ts'

/** The severity of each check's finding, in the order in which findings are shown. */
export const healthChecks = {
  quarantine: 'critical',
  evidence_own: 'critical',
  scheduler: 'critical',
  disk: 'critical',
  database: 'critical',
  damage: 'critical',
  job_accounts: 'critical',
  kubernetes: 'critical',
  submissions: 'warning',
  partitions: 'warning',
  overflow_nodes: 'warning',
  overflow_settings: 'warning',
  agents: 'warning',
  task_failures: 'warning',
  failing_hosts: 'warning',
  probe: 'warning',
  federation: 'warning',
  preemption: 'warning',
  isolation: 'warning',
  sandbox: 'warning',
  stray_jobs: 'warning',
  account_pool: 'warning',
  data: 'warning',
  config_file: 'warning',
  allocation_conflict: 'warning',
  config_names: 'warning',
  permissions: 'warning',
  bidder: 'warning',
  alone: 'warning',
  standby: 'warning',
  unreachable: 'warning',
  peer_down: 'warning',
  leases: 'warning',
  address: 'warning',
  clock_step: 'warning',
  clock: 'warning',
  spool: 'warning',
  checksums: 'warning',
  log: 'warning',
  two_copies: 'warning',
  credit_received: 'warning',
  credit_given: 'warning',
  claims: 'warning',
  credit_requests: 'warning',
  overdue: 'warning',
  peer: 'warning',
  witnesses: 'warning',
  governance: 'warning',
  motions: 'warning',
  unapproved_members: 'warning',
  outdated_site: 'warning',
  evidence: 'warning',
  results: 'warning',
  backup: 'warning',
  root_key: 'warning',
  drained: 'info',
  outdated_hosts: 'info',
  unrecorded_hosts: 'info',
  future_dates: 'info',
  new_members: 'info',
  snapshot: 'info',
  config: 'info',
  pending_names: 'info',
  credit_notes: 'info',
  images: 'info',
  in_place: 'info',
  federation_costs: 'info',
  test_pod: 'info',
} as const

export type HealthCheck = keyof typeof healthChecks
export type Severity = (typeof healthChecks)[HealthCheck]

/** A problem found by a check. Each check yields at most one. */
export interface Finding {
  readonly check: HealthCheck
  readonly severity: Severity
  /** Number of affected sites, claims or keys. */
  readonly count: number
  /** One sentence that describes the worst case, with numbers. */
  readonly text: string
  /** A command that fixes the problem or shows details, or else an instruction in prose. */
  readonly todo: string
  /** Start time of the condition. Absent if unknown. */
  readonly sinceEpochMs?: number
}

/** A step of the system clock that nothing has confirmed yet. */
export interface ClockStep {
  /** How far the system clock is ahead of the last proven time; negative if it is behind. */
  readonly byMs: number
  readonly sinceEpochMs: number
  /** Set after a reboot, when the site cannot measure how much time has passed. */
  readonly isProvisional: boolean
  /** Absent while other sites contradict the system clock. */
  readonly acceptedInMs?: number
}

export interface ClockStatus {
  readonly siteEpochMs: number
  readonly systemEpochMs: number
  readonly step?: ClockStep
}

/** A name in the config that refers to nothing. */
export interface UnknownName {
  readonly key: string
  readonly name: string
  /**
   * `misspelled`: one typo away from an existing name. `missing`: a group, account, partition or module.
   * `pending`: a site or user, which may appear later, or a note on licensed modules.
   * `unchecked`: the lookup failed.
   */
  readonly verdict: 'misspelled' | 'missing' | 'pending' | 'unchecked'
  /** A complete line, with the key and a suggestion. */
  readonly text: string
}

/** The machines of a site with failover. */
export interface FailoverStatus {
  readonly leader: string
  /** Absent if no standby has reported within the last 35 s. */
  readonly standby?: { readonly machine: string; readonly version: string }
  /** Present if this daemon took over from another one. */
  readonly takeover?: Takeover
}

export interface Takeover {
  readonly epochMs: number
  /** The machine of the previous leader. */
  readonly from: string
  /** `stopped`: the previous leader handed over. `silent`: it stopped responding. */
  readonly cause: 'stopped' | 'silent'
}

/** How other sites reach this one, and what it relays for them. */
export interface NetworkStatus {
  /** Empty if the site accepts no connections at a port. */
  readonly addresses: readonly string[]
  /** The URL of the site's tunnel, if it has one. */
  readonly url?: string
  /** Present if `network.relay` is set. */
  readonly relay?: { readonly bytesPerSecondMax?: number }
  /** The 20 busiest pairs of members. A single site is the home of tasks that run here. */
  readonly relayed: readonly { readonly sites: readonly string[]; readonly connections: number }[]
}

export interface HealthResponse {
  readonly site: string
  readonly state: 'ok' | 'warning' | 'critical'
  readonly peersUp: number
  readonly peersKnown: number
  /** Most severe first. */
  readonly findings: readonly Finding[]
  /** The checks that passed. */
  readonly holding: readonly HealthCheck[]
  /** Present if `failover.timeout` is set. */
  readonly failover?: FailoverStatus
  /** Only the route adds it. */
  readonly network?: NetworkStatus
}

/** What a test job of `gridnode admin probe` has found. */
export interface ProbeCheck {
  readonly check:
    | 'submission'
    | 'start'
    | 'directory'
    | 'account'
    | 'isolation'
    | 'programs'
    | 'bubblewrap'
    | 'images'
    | 'apptainer'
    | 'program'
    | 'platform'
    | 'modules'
    | 'gpus'
    | 'memory'
    | 'node_memory'
    | 'priority'
    | 'cores'
    | 'clock'
  /** `note`: jobs run, but a setting could be better. `problem`: some jobs fail. */
  readonly result: 'ok' | 'note' | 'problem'
  readonly text: string
  /** The setting or action that fixes it. Absent if the result is `ok`. */
  readonly todo?: string
  /** The config keys, with TOML values, that resolve it without a change to the nodes. */
  readonly settings?: Readonly<Record<string, string>>
}

export interface ProbeJob {
  /** What the job tests, such as `route 2` or `queue long`. */
  readonly name: string
  /** Its resources, in prose. */
  readonly request: string
  /** Absent for the daemon's account. */
  readonly account?: string
  /** `queued` and `running` are final once the probe is done: the job was cancelled in that state. */
  readonly state: 'queued' | 'running' | 'passed' | 'failed'
  /** The scheduler's job ID. */
  readonly localId?: string
  /** Why the job is queued, if the scheduler reports that. */
  readonly reason?: string
  readonly node?: string
  readonly checks: readonly ProbeCheck[]
}

export interface ProbeResponse {
  readonly site: string
  readonly startedEpochMs: number
  /** `incomplete`: nothing has failed, but some jobs have not finished in time. */
  readonly state: 'running' | 'passed' | 'failed' | 'incomplete'
  readonly jobs: readonly ProbeJob[]
  /** [FACT-1] What the site knows once the probe has ended, and what it could not find out. */
  readonly facts?: HomeFacts
  readonly unexamined?: readonly string[]
}

export interface RepairResponse {
  readonly repaired: number
  /** Number of records and files that are still damaged. `damaged` describes the first ones. */
  readonly remaining: number
  readonly damaged: readonly string[]
  /** The sites and directories that could not be read, each with the reason. */
  readonly failures: readonly string[]
  readonly advice: readonly string[]
}
