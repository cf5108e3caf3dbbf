// Describes what 0.4.0 would misread or ignore, and collects the jobs, keys and other items affected.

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
    text: 'Overflow is set up, and 0.4.0 cannot forward jobs',
    remedy:
      "let its jobs finish, run 'gridnode overflow remove' as root, and follow its instructions",
  },
  jobs: {
    text: 'Unfinished jobs use features that 0.4.0 lacks',
    remedy: "let them finish, or cancel them with 'gridnode cancel --operator JOB'",
  },
  in_place: {
    text: "These jobs ran in place, and the copy-back of 0.4.0 could delete their owners' files",
    remedy:
      "have each owner run 'gridnode wait JOB', or use 'gridnode job purge --operator --force JOB'",
  },
  guest_jobs: { text: '0.4.0 cannot continue the tasks of these jobs at this site', remedy: drain },
  copies: {
    text: 'These jobs were queued at several sites, and 0.4.0 could run them twice',
    remedy: 'wait until they have ended, or cancel them',
  },
  in_progress: {
    text: 'Operations are in progress that 0.4.0 cannot complete',
    remedy: 'run this version for a few more minutes',
  },
  authorities: {
    text: 'The ledger has grants of authorities that the founder has not named, which 0.4.0 rejects',
    remedy: 'continue to run this version',
  },
  config: {
    text: 'These files have keys that 0.4.0 rejects, and this account cannot replace them',
    remedy: 'remove the keys that are new in this version',
  },
  job_data: {
    text: '0.4.0 would not find the job data outside the data directory',
    remedy:
      "remove staging.directory, and run this version until 'gridnode health' reports no move",
  },
  config_limits: {
    text: '0.4.0 does not enforce these settings, so they are omitted from its config',
    remedy: 'enforce them by other means and remove them',
    isAcceptable: true,
  },
  copy_back: {
    text: 'These jobs are not copied back yet. The commands of 0.4.0 delete each sent file that a result lacks, report files that returned early as conflicts, and name output files by another job ID',
    remedy: "have each owner run 'gridnode wait JOB'",
    isAcceptable: true,
  },
  outside_writes: {
    text: '0.4.0 discards what the tasks of these jobs write outside the directories that were sent',
    remedy: drain,
    isAcceptable: true,
  },
  kept_results: {
    text: '0.4.0 neither serves nor deletes these results, which exceeded a limit',
    remedy: "wait until they expire, so that their owners can use 'gridnode job rescue'",
    isAcceptable: true,
  },
  allocations: {
    text: '0.4.0 treats the grants of these allocations as one total, including expired and future ones',
    remedy: "replace them with one grant, using 'gridnode billing allocation set'",
    isAcceptable: true,
  },
  governance: {
    text: "0.4.0 ignores the governors' motions and decisions, and grants credit to unapproved members",
    remedy: "retire expelled and unapproved members with 'gridnode sites federation retire'",
    isAcceptable: true,
  },
  platform: {
    text: "0.4.0 would place these pending jobs without checking a site's CVMFS repositories",
    remedy: 'let them start',
    isAcceptable: true,
  },
  clock: {
    text: 'The system time is not confirmed, and 0.4.0 would expire jobs and delete results by it',
    remedy: "correct the clock, or start this version and run 'gridnode admin clock --confirm'",
    isAcceptable: true,
  },
  retention: {
    text: '0.4.0 would purge results that are retained, after a step of the clock, until',
    remedy: 'wait until then',
    isAcceptable: true,
  },
  settings: { text: 'These settings have no effect in 0.4.0' },
  numbers: {
    text: '0.4.0 does not accept job numbers, so users need the IDs of these unfinished jobs',
  },
  charges: {
    text: 'These jobs are charged for their requested cores instead of the allocated ones',
  },
  failures: { text: 'These jobs no longer avoid the sites and nodes at which their tasks failed' },
  discarded_runs: { text: "These jobs have discarded runs, and 0.4.0 lacks 'gridnode job apply'" },
  credit_notes: { text: 'The invoice totals of 0.4.0 ignore the credit notes of these sites' },
} as const satisfies Readonly<Record<string, Kind>>

export const acceptableCodes: readonly string[] = Object.entries(kinds).flatMap(([code, kind]) =>
  'isAcceptable' in kind ? code : [],
)

/** Released versions accept these codes. Their findings no longer occur. */
export const formerCodes: readonly string[] = [
  'downtime',
  'tokens',
  'assignments',
  'usage',
  'memory',
]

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
