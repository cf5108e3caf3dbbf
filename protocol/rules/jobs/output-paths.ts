// Determines the files for a task's standard output and error, from the owner's pattern in the
// syntax of the job's scheduler dialect, or from that scheduler's default.
//
// Invariant: a returned path is relative and does not escape its directory.

import { shownId, taskNumberOf, type NumberedJob } from '../../base/decimal-id.ts'
import type { Dialect } from './job.ts'

export interface StreamFacts extends NumberedJob {
  readonly dialect: Dialect
  readonly name: string
  readonly user: string
  readonly array: boolean
  /** Filename patterns; '' selects the default. */
  readonly out: string
  readonly error: string
  readonly join: boolean
}

type Facts = Omit<StreamFacts, 'out' | 'error' | 'join'>

export interface StreamPaths {
  /** Path of standard output. Undefined if the output is discarded, as with /dev/null. */
  readonly out: string | undefined
  /** The same as `out` when both go to one file. */
  readonly error: string | undefined
}

interface TaskLocation {
  readonly task: number
  /** The site where the task ran. */
  readonly site: string
}

/** @param isDirectory whether a relative path is an existing directory */
export function streamPaths(
  facts: StreamFacts,
  location: TaskLocation,
  isDirectory: (path: string) => boolean = () => false,
): StreamPaths {
  const names = defaults(facts)
  const resolve = (pattern: string, name: string): string | undefined => {
    const expanded = expandPattern(facts, location, pattern)
    if (expanded === '/dev/null') return undefined
    const path = confine(expanded)
    const named = { ...facts, name: facts.name.replaceAll('/', '_') }
    const own = confine(expandPattern(named, location, name)) || 'stdout'
    if (path === '') return own
    return expanded.endsWith('/') || isDirectory(path) ? `${path}/${own}` : path
  }
  const out = resolve(facts.out === '' ? names.out : facts.out, names.out)
  if (joins(facts)) return { out, error: out }
  return { out, error: resolve(facts.error === '' ? names.error : facts.error, names.error) }
}

/** Checks whether the paths depend on the site that runs a task. */
export function namesSite(facts: StreamFacts): boolean {
  const [a, b] = ['a', 'b'].map((site) => streamPaths(facts, { task: 0, site }))
  return a!.out !== b!.out || a!.error !== b!.error
}

/** Slurm and LSF write standard error to the output file unless another file is specified. */
function joins({ dialect, out, error, join }: StreamFacts): boolean {
  if (join) return true
  if (dialect === 'slurm') return error === '' || error === out
  return dialect === 'lsf' && out !== '' && (error === '' || error === out)
}

function defaults({ dialect, array }: StreamFacts): { out: string; error: string } {
  switch (dialect) {
    case 'slurm': {
      const out = array ? 'slurm-%A_%a.out' : 'slurm-%j.out'
      return { out, error: out }
    }
    case 'pbs':
      return named('$PBS_JOBNAME', 'ID', array ? '.^array_index^' : '')
    case 'torque':
      return named('$PBS_JOBNAME', 'ID', array ? '-$PBS_ARRAYID' : '')
    case 'grid_engine':
      return named('$JOB_NAME', 'ID', array ? '.$TASK_ID' : '')
    case 'lsf':
      return array ? { out: '%I/stdout', error: '%I/stderr' } : { out: 'stdout', error: 'stderr' }
  }
}

function named(name: string, id: string, tail: string): { out: string; error: string } {
  return { out: `${name}.o$GN_${id}${tail}`, error: `${name}.e$GN_${id}${tail}` }
}

/** Escapes `text` so that it expands to itself in every dialect. Most have no escape syntax. */
export function literalPattern(text: string): string {
  return text.replaceAll(/[$%\\^]/g, (special) => `$GN_X${special.charCodeAt(0).toString(16)}`)
}

/** Expands the variables in a pattern of the job's dialect. */
export function expandPattern(facts: Facts, location: TaskLocation, pattern: string): string {
  return expandDialect(facts, location, pattern).replaceAll(
    /\$GN_X(24|25|5c|5e)/g,
    (_, code: string) => String.fromCharCode(Number.parseInt(code, 16)),
  )
}

function expandDialect(facts: Facts, location: TaskLocation, pattern: string): string {
  switch (facts.dialect) {
    case 'slurm':
      return expandSlurm(facts, location, pattern)
    case 'lsf':
      return pattern
        .replaceAll('%J', shownId(facts))
        .replaceAll('%I', facts.array ? String(location.task) : '0')
    default:
      return expandVariables(facts, location, pattern)
  }
}

/**
 * Expands Slurm symbols such as `%j`, with an optional width (`%4a`). A backslash disables this.
 */
function expandSlurm(facts: Facts, { task, site }: TaskLocation, pattern: string): string {
  if (pattern.includes('\\')) return pattern.replaceAll('\\', '')
  const { name, user, array } = facts
  const id = shownId(facts)
  // `%j` alone must yield distinct names, also for the tasks of an array that has no numbers.
  const unnumbered = array && !/%[0-9]{0,2}a/.test(pattern) ? `${id}_${task}` : id
  const own = String(taskNumberOf(facts, task) ?? unnumbered)
  const values: ReadonlyMap<string, string> = new Map([
    ['%', '%'],
    ['j', own],
    ['J', own],
    ['A', id],
    ['a', array ? String(task) : '4294967294'],
    ['x', name],
    ['u', user],
    ['N', site],
    ['n', '0'],
    ['s', 'batch'],
    ['t', '0'],
  ])
  return pattern.replace(/%([0-9]{0,2})(.)/g, (whole, width: string, letter: string) => {
    const value = values.get(letter)
    if (value === undefined) return whole
    return /^[0-9]+$/.test(value) ? value.padStart(Number(width), '0') : value
  })
}

/** Expands the PBS and Grid Engine forms `$NAME`, `${NAME}` and `^array_index^`. */
function expandVariables(facts: Facts, { task, site }: TaskLocation, pattern: string): string {
  const { name, user, array, dialect } = facts
  const id = shownId(facts)
  const number = String(task)
  const values: ReadonlyMap<string, string> = new Map([
    ['GN_ID', id],
    ['HOSTNAME', site],
    ['HOME', '~'],
    ['USER', user],
    ['LOGNAME', user],
    ...(dialect === 'grid_engine'
      ? ([
          ['JOB_ID', id],
          ['JOB_NAME', name],
          ['TASK_ID', array ? number : 'undefined'],
          ['SGE_TASK_ID', array ? number : 'undefined'],
        ] as const)
      : ([
          ['PBS_JOBID', array ? `${id}[${number}]` : id],
          ['PBS_JOBNAME', name],
          ['PBS_ARRAYID', number],
          ['PBS_ARRAY_INDEX', number],
        ] as const)),
  ])
  const names = [...values.keys()].toSorted((a, b) => b.length - a.length || (a < b ? -1 : 1))
  const plain = new RegExp(`\\$(?:\\{([A-Z_]+)\\}|(${names.join('|')}))`, 'g')
  return pattern
    .replaceAll('^array_index^', number)
    .replace(
      plain,
      (whole, braced?: string, bare?: string) => values.get(braced ?? bare ?? '') ?? whole,
    )
}

/** Confines a path to its directory. A path that would escape is reduced to its last component. */
function confine(path: string): string {
  const parts = path.split('/').filter((part) => part !== '' && part !== '.')
  const leaves = path.startsWith('/') || path.startsWith('~') || parts.includes('..')
  const kept = leaves ? parts.slice(-1).filter((part) => part !== '..' && part !== '~') : parts
  return kept.join('/')
}
