// Describes what 0.3.0 would misread or ignore, and collects the jobs, keys and other items affected.

export interface Finding extends Kind {
  readonly code: FindingCode
  readonly count: number
  /** At most `namesMax` of them. */
  readonly names: readonly string[]
}

interface Kind {
  readonly text: string
  /** Present if the finding blocks the downgrade. */
  readonly remedy?: string
  /** The administrator may accept it as a loss instead. */
  readonly isAcceptable?: true
}

export type FindingCode = keyof typeof kinds
export type Found = readonly [code: FindingCode, name: string]

const namesMax = 10_000
const finishOrCancel = "let them finish, or cancel them with 'gridnode cancel --operator JOB'"

const kinds = {
  jobs: {
    text: 'Unfinished jobs use features that 0.3.0 lacks',
    remedy: finishOrCancel,
  },
  guest_jobs: {
    text: 'Guest jobs use features that 0.3.0 lacks',
    remedy: "drain the site and let them finish, or use 'gridnode admin guests cancel'",
  },
  shared_inputs: {
    text: 'Tasks of these jobs get their input files from the cache, which 0.3.0 cannot do',
    remedy: 'drain the site and let them finish',
  },
  outage: {
    text: 'Jobs have tasks that an outage has left undecided, and 0.3.0 could repeat or charge them',
    remedy: 'run this version until the other site is reachable and these tasks have finished',
  },
  in_progress: {
    text: 'Operations are in progress that 0.3.0 cannot complete',
    remedy: 'run this version for a few more minutes',
  },
  disk: {
    text: 'The data directory lacks space for the conversion',
    remedy: "free disk space, for example with 'gridnode job purge'",
  },
  authorities: {
    text: 'The ledger has grants of authorities that the founder has not named, which 0.3.0 rejects',
    remedy: 'continue to run this version',
  },
  config: {
    text: '0.3.0 rejects these parts of the config',
    remedy: 'change the config',
  },
  job_defaults: {
    text: '0.3.0 rejects or misreads these options in job-defaults, which affects every submission',
    remedy: 'change that file',
  },
  config_limits: {
    text: '0.3.0 does not enforce these settings, so they are omitted from its config',
    remedy: 'enforce them by other means and remove them',
    isAcceptable: true,
  },
  allocations: {
    text: '0.3.0 ignores these allocations and members, which can leave users without a limit. They apply again after an upgrade, without the spending in between',
    remedy: 'configure recurring allocations and named members instead',
    isAcceptable: true,
  },
  governance: {
    text: "0.3.0 ignores the governors' decisions, and grants credit to unapproved members",
    remedy: "retire such members with 'gridnode sites federation retire'",
    isAcceptable: true,
  },
  platform: {
    text: "0.3.0 would place these pending jobs without checking a site's software, CPUs or nodes",
    remedy: 'let them start',
    isAcceptable: true,
  },
  copies: {
    text: 'These jobs were queued at several sites, and 0.3.0 could run them twice',
    remedy: 'wait until they have ended, or cancel them',
  },
  downtime: {
    text: "0.3.0 does not wait for a silent host or an announced downtime, and would restart these jobs' tasks",
    remedy: 'wait until the host is back',
    isAcceptable: true,
  },
  tokens: {
    text: 'These tokens were renewed, and 0.3.0 would give each of their secrets the entire budget',
    remedy: 'revoke them and let their jobs finish',
    isAcceptable: true,
  },
  assignments: {
    text: 'The assigned users lose access to the machines of these rentals',
    remedy: 'wait until the rentals have ended',
    isAcceptable: true,
  },
  usage: {
    text: '0.3.0 retains usage by job for 50,000 jobs and deletes the oldest; monthly totals remain',
    remedy: "save 'gridnode billing report --by job'",
    isAcceptable: true,
  },
  memory: {
    text: '0.3.0 holds all finished jobs in memory, and may fail to start with this many',
    remedy: 'lower staging.keep_results and run this version until it has purged them',
    isAcceptable: true,
  },
  settings: { text: 'These settings have no effect in 0.3.0, or less effect' },
  results: {
    text: "Results of these jobs from outside the job's directory are fetched into .gridnode-roots",
  },
  process_settings: {
    text: "Tasks of these jobs that start here get this site's umask and limits",
  },
  pool: { text: 'These pool accounts are reassigned without cleanup or a record of their users' },
  invitations: { text: 'Unused invitations from the console or a remote login are revoked' },
  notices: { text: 'Notifications of lost work are not sent for these jobs' },
  statistics: { text: 'These statistics are deleted' },
} as const satisfies Readonly<Record<string, Kind>>

export const acceptableCodes: readonly string[] = Object.entries(kinds).flatMap(([code, kind]) =>
  'isAcceptable' in kind ? code : [],
)

/** Groups the items by code, with the most severe first. */
export async function collectFindings(items: AsyncIterable<Found>): Promise<Finding[]> {
  const groups = new Map(
    Object.keys(kinds).map((code) => [code as FindingCode, { names: new Set<string>(), count: 0 }]),
  )
  for await (const [code, name] of items) {
    const group = groups.get(code)!
    if (!group.names.has(name) && ++group.count <= namesMax) group.names.add(name)
  }
  return [...groups].flatMap(([code, { names, count }]) =>
    count === 0 ? [] : { code, ...kinds[code], count, names: [...names] },
  )
}
