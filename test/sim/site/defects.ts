// Simulates the nodes of a cluster, and the defects by which tasks fail quickly at a node or a site.

export interface Defect {
  /** `setup`: the command does not start. `command`: it fails, as when a mount is lost. */
  readonly kind: 'setup' | 'command'
  /** Default: all nodes. */
  readonly node?: string
  /** Default: all users. */
  readonly user?: string
  /** The defect begins after the site has started this many tasks. */
  readonly afterStarts?: number
}

/** The equal nodes n1, n2 and so on. Without `nodes`, the scheduler names none. */
export interface Cluster {
  readonly nodes?: number
  readonly defect?: Defect
  /** The scheduler rejects the tasks of all other sites. */
  readonly rejectsGuests?: true
}

/** A job with this name fails wherever it runs. */
export const faultyName = 'faulty'
/** The first eight tasks of an array with this name fail wherever they run. */
export const partlyFaultyName = 'partly-faulty'
export const quickFailureMs = 700

export interface Owned {
  readonly user: string
  readonly name: string
}

/** Returns the first node with free cores that is not excluded, as Slurm does. */
export function freeNode(
  nodes: number,
  {
    coresEach,
    used,
    excluded = [],
  }: {
    readonly coresEach: number
    readonly used: (node: string) => number
    readonly excluded?: readonly string[] | undefined
  },
): string | undefined {
  return Array.from({ length: nodes }, (_, at) => `n${at + 1}`).find(
    (node) => !excluded.includes(node) && used(node) < coresEach,
  )
}

/** Returns how a task fails, or undefined if it runs normally. */
export function failureOf(
  { defect }: Cluster,
  { user, name }: Owned,
  { node, starts, task }: Readonly<{ node: string | undefined; starts: number; task: number }>,
): Defect['kind'] | undefined {
  const applies =
    defect !== undefined &&
    (defect.node ?? node) === node &&
    (defect.user ?? user) === user &&
    starts > (defect.afterStarts ?? 0)
  const isFaulty = name === faultyName || (name === partlyFaultyName && task <= 8)
  return applies ? defect.kind : isFaulty ? 'command' : undefined
}
