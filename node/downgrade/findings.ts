// Describes what 0.6.0 would misread or ignore, and collects the jobs, keys and other items affected.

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
    text: '0.6.0 cannot use proxy nodes that their jobs share, as in these lines of overflow',
    remedy:
      "let its jobs finish, run 'gridnode overflow remove' as root, and follow its instructions",
  },
  guest_jobs: { text: '0.6.0 cannot continue the tasks of these jobs at this site', remedy: drain },
  in_progress: {
    text: 'Operations are in progress that 0.6.0 cannot complete',
    remedy: 'run this version for a few more minutes, and drain the site if they remain',
  },
  config: {
    text: 'These files have keys that 0.6.0 rejects, and this account cannot replace them',
    remedy: 'remove the keys that are new in this version',
  },
  file_checks: {
    text: '0.6.0 cannot report all files that the tasks of these jobs use, so their homes may repeat them or overlook a missed file',
    remedy: drain,
    isAcceptable: true,
  },
  settings: { text: 'These settings have no effect in 0.6.0' },
} as const satisfies Readonly<Record<string, Kind>>

export const acceptableCodes: readonly string[] = Object.entries(kinds).flatMap(([code, kind]) =>
  'isAcceptable' in kind ? code : [],
)

/** COMPAT Released versions accept these codes. Their findings no longer occur. */
export const formerCodes: readonly string[] =
  `downtime tokens assignments usage memory outside_writes
  kept_results allocations governance platform clock retention environment config_limits
  placeholders copy_back`.split(/\s+/)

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
