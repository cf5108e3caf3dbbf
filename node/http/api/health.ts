// Types of the answer of the local API that says what is wrong at a site.

/** The severity of each check's finding, in the order in which findings are shown. */
export const healthChecks = {
  quarantine: 'critical',
  evidence_own: 'critical',
  scheduler: 'critical',
  disk: 'critical',
  database: 'critical',
  job_accounts: 'critical',
  submissions: 'warning',
  isolation: 'warning',
  sandbox: 'warning',
  config_file: 'warning',
  permissions: 'warning',
  bidder: 'warning',
  alone: 'warning',
  peer_down: 'warning',
  address: 'warning',
  clock: 'warning',
  spool: 'warning',
  credit_received: 'warning',
  credit_given: 'warning',
  claims: 'warning',
  overdue: 'warning',
  peer: 'warning',
  witnesses: 'warning',
  evidence: 'warning',
  results: 'warning',
  backup: 'warning',
  root_key: 'warning',
  drained: 'info',
  config: 'info',
} as const

export type HealthCheck = keyof typeof healthChecks
export type Severity = (typeof healthChecks)[HealthCheck]

/** At most one of each check. */
export interface Finding {
  readonly check: HealthCheck
  readonly severity: Severity
  /** How many sites, claims or keys it is about. */
  readonly count: number
  /** One sentence with numbers, about the worst case. */
  readonly text: string
  /** A command that mends it or shows more, or else a sentence. */
  readonly todo: string
  /** Absent if it is not known. */
  readonly sinceEpochMs?: number
}

export interface HealthResponse {
  readonly site: string
  readonly state: 'ok' | 'warning' | 'critical'
  readonly peersUp: number
  readonly peersKnown: number
  /** The most severe first. */
  readonly findings: readonly Finding[]
  /** Checks that have found nothing; left out by older nodes. */
  readonly holding?: readonly HealthCheck[]
}
