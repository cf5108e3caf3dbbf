// Formats and parses the name of the leader token, `GENERATION_DATABASE_COMMIT_BEAT_HOLDER`, and
// the names of the databases that it refers to.

export const leaderDirectory = 'leader'
/** The holder of a token that no process holds. */
export const free = 'free'

export interface TokenName {
  /** Increases with each takeover. */
  readonly generation: number
  /** The generation whose database contains all confirmed commits. */
  readonly database: number
  /** The last confirmed commit. */
  readonly commit: number
  /** Increases with each rename within a generation. */
  readonly beat: number
  /** `MACHINE-PID-RANDOM`, or `free`. */
  readonly holder: string
}

export const firstToken: TokenName = {
  generation: 0,
  database: 0,
  commit: 0,
  beat: 0,
  holder: free,
}

const number = '(0|[1-9][0-9]{0,14})'
const tokenPattern = new RegExp(`^${`${number}_`.repeat(4)}([A-Za-z0-9.-]{1,128})$`)

export function formatToken({ generation, database, commit, beat, holder }: TokenName): string {
  return `${generation}_${database}_${commit}_${beat}_${holder}`
}

/** Returns undefined unless `name` is exactly what `formatToken` writes. */
export function parseToken(name: string): TokenName | undefined {
  const [, generation, database, commit, beat, holder] = tokenPattern.exec(name) ?? []
  if (holder === undefined || Number(database) > Number(generation)) return undefined
  return {
    generation: Number(generation),
    database: Number(database),
    commit: Number(commit),
    beat: Number(beat),
    holder,
  }
}

/** Returns the newest token of a listing. One that overlaps a rename may have both names, or none. */
export function newestToken(names: readonly string[]): TokenName | undefined {
  return names
    .flatMap((name) => parseToken(name) ?? [])
    .toSorted((left, right) => left.generation - right.generation || left.beat - right.beat)
    .at(-1)
}

export interface HolderProcess {
  readonly machine: string
  readonly pid: number
}

/** Returns a host name in the form that a token can contain. */
export function machineLabel(hostname: string): string {
  return hostname.replaceAll(/[^A-Za-z0-9.-]/g, '-').slice(0, 64) || 'unknown'
}

export function formatHolder({ machine, pid }: HolderProcess, randomHex: string): string {
  return `${machineLabel(machine)}-${pid}-${randomHex}`
}

/** Returns the process that holds a token. The pid is 0 if the holder does not name one. */
export function holderProcess(holder: string): HolderProcess {
  const [, machine = holder, pid = 0] = /^(.+)-([0-9]{1,10})-[0-9a-f]+$/.exec(holder) ?? []
  return { machine, pid: Number(pid) }
}

/** Generation 0 is the database of a site without failover. */
export function databaseOf(generation: number): string {
  return generation === 0 ? 'db' : `db.${generation}`
}

/** Returns the generation of a database or of a file that belongs to it, such as `db.7.commits`. */
export function generationOf(name: string): number | undefined {
  const match =
    /^db(?:\.([1-9][0-9]{0,14}))?(?:\.commits|\.new|\.opening(?:\.old|\.partial)?)?$/.exec(name)
  return match ? Number(match[1] ?? 0) : undefined
}
