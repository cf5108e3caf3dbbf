// Describes what 0.5.0 would misread or ignore, and collects the jobs, keys and other items affected.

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
const drain = "drain the site and let them finish, or use 'gridnode admin guests cancel'"

const kinds = {
  overflow: {
    text: 'Overflow is set up, and 0.5.0 cannot use its partitions or continue its jobs',
    remedy:
      "let its jobs finish, run 'gridnode overflow remove' as root, and follow its instructions",
  },
  jobs: {
    text: 'Unfinished jobs use features that 0.5.0 lacks',
    remedy: "let them finish, or cancel them with 'gridnode cancel --operator JOB'",
  },
  guest_jobs: { text: '0.5.0 cannot continue the tasks of these jobs at this site', remedy: drain },
  in_progress: {
    text: 'Operations are in progress that 0.5.0 cannot complete',
    remedy: 'run this version for a few more minutes, and drain the site if they remain',
  },
  unchecked: {
    text: "The results of these jobs wait for their owners' agents, and may be partly copied back",
    remedy: "run this version, and have each owner run 'gridnode wait JOB'",
  },
  config: {
    text: 'These files have keys that 0.5.0 rejects, and this account cannot replace them',
    remedy: 'remove the keys that are new in this version',
  },
  job_data: {
    text: '0.5.0 would not find the job data outside the data directory',
    remedy:
      "remove staging.directory, and run this version until 'gridnode health' reports no move",
  },
  spool: {
    text: '0.5.0 would limit the spool to 20 GiB, and jobs already use',
    remedy: 'set staging.spool_max to a size',
  },
  environment: {
    text: "0.5.0 runs the scheduler's commands without these variables, and may not find its jobs",
    remedy: 'replace them with a key such as scheduler.conf, or with wrappers in scheduler.bin',
    isAcceptable: true,
  },
  config_limits: {
    text: '0.5.0 does not enforce these settings, so they are omitted from its config',
    remedy: 'enforce them by other means and remove them',
    isAcceptable: true,
  },
  placeholders: {
    text: 'PBS or LSF may hold these jobs and their dependents, and an agent of 0.5.0 cannot release them',
    remedy: 'let them finish, or keep this version on the login nodes and accept this',
    isAcceptable: true,
  },
  copy_back: {
    text: 'These jobs are not copied back yet. 0.5.0 does not validate their runs, so one that used outdated files or missed some may count as successful',
    remedy: "have each owner run 'gridnode wait JOB'",
    isAcceptable: true,
  },
  file_checks: {
    text: '0.5.0 cannot report all files that the tasks of these jobs use, so their homes may repeat them or overlook a missed file',
    remedy: drain,
    isAcceptable: true,
  },
  settings: { text: 'These settings have no effect in 0.5.0' },
  sizes: { text: 'These limits no longer follow the free space, and get the defaults of 0.5.0' },
  stays: { text: "These pending jobs stay in this site's scheduler" },
  discarded_runs: { text: "These jobs have discarded runs, and 0.5.0 lacks 'gridnode job apply'" },
} as const satisfies Readonly<Record<string, Kind>>

export const acceptableCodes: readonly string[] = Object.entries(kinds).flatMap(([code, kind]) =>
  'isAcceptable' in kind ? code : [],
)

/** COMPAT Released versions accept these codes. Their findings no longer occur. */
export const formerCodes: readonly string[] =
  `downtime tokens assignments usage memory outside_writes
  kept_results allocations governance platform clock retention`.split(/\s+/)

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
