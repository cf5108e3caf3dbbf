// Holds the state of a scan and of the shell that it simulates. After a branch whose condition is
// unknown, a variable and the working directory have the values of both sides.

import { spend, type Lookup } from './file-lookup.ts'
import { resolve } from './posix-path.ts'
import type {
  ModuleCall,
  NamedPath,
  Origin,
  ScannedAssignment,
  ScannedCommand,
  ScannedWrite,
  ScanRequest,
  ScriptLine,
} from './scan-result.ts'
import type { Statement } from './syntax/shell-syntax.ts'
import {
  digits,
  distinct,
  generalized,
  hasWildcard,
  isFixed,
  star,
  unique,
  unknown,
  valuesMax,
  type Values,
} from './values.ts'

/** An assignment of paths, which is reported at the end unless commands show how they are used. */
export interface Assignment {
  readonly name: string
  readonly values: Values
  readonly origin: Origin
  isExported: boolean
  isUsed: boolean
}

export interface Variable {
  /** The elements of an array. A scalar has one, and an unset variable has none. */
  readonly items: readonly Values[]
  readonly isExported: boolean
  readonly assignments: readonly Assignment[]
}

/** A condition such as `[ -f FILE ]`. */
export interface ExistenceTest {
  readonly paths: ReadonlySet<string>
  readonly isNegated: boolean
  /** The paths that the branch for a missing file has written to. */
  readonly headed: Set<string>
}

/** All paths are absolute patterns. */
interface WriteLog {
  readonly found: Map<string, ScannedWrite>
  /** The files whose content, or whose existence, may determine what the job does from here on. */
  inspected: Set<string>
  readonly tested: Set<string>
  /** The tests that enclose the current statement. */
  guards: readonly { readonly test: ExistenceTest; readonly exists: boolean }[]
  /** The directories that the job creates. */
  readonly directories: Set<string>
  readonly appendedByCode: Set<string>
  /** The files that are open for appending, by descriptor. */
  readonly descriptors: Map<string, Values>
}

interface Findings {
  readonly paths: Map<string, NamedPath>
  readonly patterns: Set<string>
  readonly commands: Map<string, ScannedCommand>
  readonly wrappers: Map<string, ScannedCommand>
  readonly variables: Set<string>
  readonly references: Map<string, Origin>
  readonly scripts: Map<string, readonly ScriptLine[]>
  readonly assignments: Assignment[]
  readonly allAssignments: ScannedAssignment[]
  /** The user's directories of modulefiles. `unknown` stands for one that cannot be listed. */
  readonly moduleDirectories: Set<string>
  readonly moduleCalls: ModuleCall[]
}

export interface Scanner extends Findings {
  readonly request: ScanRequest
  readonly lookup: Lookup
  /** The job script is a Snakemake step that declares its files. */
  readonly isWorkflowStep: boolean
  readonly writes: WriteLog
  /** The current statement runs under an unknown condition. */
  isConditional: boolean
  /** The scripts and functions that are running, and the files and counters already seen. */
  readonly visited: Set<string>
  depth: number
  /** How many times the enclosing loops repeat the current statement. */
  repetitions: number
  /** How many times arithmetic has changed a variable with a known value. */
  counterCount: number
  /** Interprets a statement. It is passed here because expansion and interpretation are recursive. */
  run(shell: Shell, statement: Statement, streams: Streams): Result
}

export interface Shell {
  readonly scanner: Scanner
  variables: Map<string, Variable>
  functions: Map<string, { readonly file: string; readonly body: Statement }>
  directory: Values
  directoryStack: readonly Values[]
  /** `$0`. */
  name: string
  args: readonly Values[]
  /** The values that the current function's local variables hide. */
  hidden: Map<string, Variable | undefined> | undefined
  /** `set -a` is in effect. */
  exportsAll?: boolean
  origin: Origin
}

export interface Streams {
  /** The possible lines of standard input. */
  readonly input?: Values | undefined
  /** The possible texts of a here-document on standard input. */
  readonly document?: { readonly texts: Values; readonly line: number } | undefined
  readonly output?: 'pipe' | 'file' | 'substitution' | undefined
  /** The files to which standard output is redirected. */
  readonly outputFiles?: Values | undefined
  /** The exit status selects an alternative, or the statement is such an alternative. */
  readonly isFailureHandled?: boolean | undefined
}

export interface Result {
  /** The possible lines of standard output. */
  readonly output: Values
  /** A here-document that the command copies to its output. */
  readonly document?: Streams['document']
  /** Set if the exit status is certain. */
  readonly succeeds?: boolean | undefined
  /** Set if the exit status is that of this test. */
  readonly test?: ExistenceTest | undefined
  /** A start-up file certainly ends here. */
  readonly returns?: true
}

export const silent: Result = { output: [] }
export const unknownResult: Result = { output: [unknown] }

const patternLengthMax = 1_024
const uniqueVariables =
  /^(\$|!|RANDOM|SRANDOM|BASHPID|PPID|EPOCHSECONDS|HOSTNAME|HOST|SLURMD_NODENAME|SLURM_(ARRAY_)?JOB_?ID|PBS_JOBID|PBS_ARRAY_ID|JOB_ID|LSB_(BATCH_JID|JOBID)|GRIDNODE_JOB_?(ID)?)$/
const numericVariables =
  /^(\?|SECONDS|LINENO|SLURM_(ARRAY_TASK_\w+|PROCID|LOCALID|NODEID|NTASKS\w*|NNODES|CPUS_\w+)|PBS_ARRAY(ID|_INDEX)|SGE_TASK_\w+|NSLOTS|LSB_JOBINDEX|GRIDNODE_TASK(_INDEX)?|(OMPI_COMM_WORLD|PMI)_RANK)$/
/** The site that runs the job sets these, whatever their values at submission. */
const hostVariables = /^(TMPDIR|SLURM_TMPDIR|PBS_NODEFILE|PE_HOSTFILE|LSB_DJOB_HOSTFILE)$/
const submissionDirectories = /^(SLURM_SUBMIT_DIR|(PBS|SGE)_O_WORKDIR|LS_SUBCWD)$/
const schedulerVariables = /^(SLURM|PBS|SGE|LSB|LS|JOB)_/

export function newFindings(): Findings {
  return {
    paths: new Map(),
    patterns: new Set(),
    commands: new Map(),
    wrappers: new Map(),
    variables: new Set(),
    references: new Map(),
    scripts: new Map(),
    assignments: [],
    allAssignments: [],
    moduleDirectories: new Set(),
    moduleCalls: [],
  }
}

export function newWriteLog(): WriteLog {
  return {
    found: new Map(),
    inspected: new Set(),
    tested: new Set(),
    guards: [],
    directories: new Set(),
    appendedByCode: new Set(),
    descriptors: new Map(),
  }
}

export function noteReference({ scanner: { references }, origin }: Shell, name: string): void {
  if (!references.has(name)) references.set(name, origin)
}

export function bounded(values: Values): Values {
  const all = distinct(values)
  return all.length > valuesMax ? [generalized(all)] : all
}

/** Returns the elements of a variable, or `undefined` if nothing that the scan knows sets it. */
export function itemsOf(shell: Shell, name: string): readonly Values[] | undefined {
  if (name === '@' || name === '*' || name === 'argv') return shell.args
  if (name === '#') {
    const isCounted = shell.args.every((arg) => arg.length === 1 && !arg.includes(unknown))
    return [[isCounted ? String(shell.args.length) : digits]]
  }
  if (name === '0') return [[shell.name]]
  if (/^\d/.test(name)) return shell.args.slice(Number(name) - 1, Number(name))
  if (name === 'PWD' || name === 'cwd') {
    if (name === 'PWD' || !shell.variables.has(name)) return [shell.directory]
  }
  if (name === 'BASH_SOURCE') return [[shell.origin.file || unknown]]
  const variable = shell.variables.get(name)
  if (variable) return variable.items
  noteReference(shell, name)
  if (uniqueVariables.test(name)) return [[unique]]
  if (numericVariables.test(name)) return [[digits]]
  if (hostVariables.test(name)) return [[unknown]]
  const { request, variables } = shell.scanner
  const value = Object.hasOwn(request.env, name) ? request.env[name] : undefined
  if (value === undefined && submissionDirectories.test(name)) return [[request.directory]]
  if (value === undefined) return schedulerVariables.test(name) ? [[unknown, '']] : undefined
  variables.add(name)
  return [[value]]
}

/** Returns the values of a variable for the scan's own use, which is not a use by the script. */
export function peek(shell: Shell, name: string): Values {
  const value = shell.scanner.request.env[name]
  return shell.variables.get(name)?.items[0] ?? (typeof value === 'string' ? [value] : [])
}

export function markUsed(shell: Shell, name: string): void {
  for (const assignment of shell.variables.get(name)?.assignments ?? []) assignment.isUsed = true
}

export function isExported(shell: Shell, name: string): boolean {
  if (shell.exportsAll) return true
  return shell.variables.get(name)?.isExported ?? Object.hasOwn(shell.scanner.request.env, name)
}

export function setVariable(shell: Shell, name: string, items: readonly Values[]): void {
  noteCounter(shell, name, items)
  shell.variables.set(name, { items, isExported: isExported(shell, name), assignments: [] })
}

/** Notes the first change of a counter, after which a loop must be interpreted again. */
export function noteCounter(shell: Shell, name: string, items: readonly Values[]): void {
  const { scanner, variables, origin } = shell
  const key = `counter ${origin.file} ${origin.line} ${name}`
  if (items[0]?.[0] !== digits || scanner.visited.has(key)) return
  if (variables.get(name)?.items[0]?.every(isFixed)) {
    scanner.visited.add(key)
    scanner.counterCount++
  }
}

export function subshellOf(shell: Shell): Shell {
  spend(shell.scanner.lookup, 'words', (shell.variables.size + shell.functions.size) >> 3)
  return { ...shell, variables: new Map(shell.variables), functions: new Map(shell.functions) }
}

/** Returns the state with which a script that `shell` executes starts. */
export function childOf(shell: Shell, name: string, args: readonly Values[]): Shell {
  const child = { ...subshellOf(shell), name, args, hidden: undefined, directoryStack: [] }
  for (const [key, variable] of child.variables) {
    if (!variable.isExported) child.variables.delete(key)
  }
  return child
}

/** Replaces the state of `shell` with the union of the states after alternative branches. */
export function joinBranches(shell: Shell, branches: readonly Shell[]): void {
  const [first = shell] = branches
  const variables = new Map<string, Variable>()
  for (const branch of branches) {
    for (const [name, variable] of branch.variables) {
      if (variables.has(name)) continue
      const isSame = branches.every((other) => other.variables.get(name) === variable)
      variables.set(name, isSame ? variable : joinVariable(branches, name))
    }
    for (const [name, definition] of branch.functions) shell.functions.set(name, definition)
  }
  shell.variables = variables
  shell.directory = bounded(branches.flatMap(({ directory }) => directory))
  shell.directoryStack = first.directoryStack
  shell.args = joinItems(branches.map(({ args }) => args))
}

/** Returns, for each position, the values that any of the lists has there. */
export function joinItems(lists: readonly (readonly Values[])[]): readonly Values[] {
  const [first = []] = lists
  if (lists.every((list) => list === first)) return first
  const items: string[][] = []
  for (const list of lists) {
    for (const [at, values] of list.entries()) (items[at] ??= []).push(...values)
  }
  return items.map(bounded)
}

function joinVariable(branches: readonly Shell[], name: string): Variable {
  const lists = branches.map((branch) => {
    const items = branch.variables.get(name)?.items ?? [peek(branch, name)]
    return items[0]?.length ? items : [['']]
  })
  const items = joinItems(lists)
  spend(branches[0]!.scanner.lookup, 'words', items.flat().length >> 3)
  const assignments = branches.flatMap((branch) => branch.variables.get(name)?.assignments ?? [])
  return {
    items,
    isExported: branches.some((branch) => isExported(branch, name)),
    assignments: [...new Set(assignments)].slice(-64),
  }
}

/** Notes a word for which a shell or a program may list directories. */
export function notePattern({ scanner: { patterns }, directory }: Shell, value: string): void {
  if (!hasWildcard(value) || value.length > patternLengthMax) return
  // Beyond the limit, any name may be selected.
  if (patterns.size >= valuesMax) return void patterns.add(star)
  const start = directory.length === 1 ? directory[0]! : unknown
  const path = value.startsWith('/') || value.startsWith(unknown) ? value : `${start}/${value}`
  if (path.startsWith('/')) patterns.add(resolve(path))
  else for (const name of value.split('/').filter(hasWildcard)) patterns.add(name)
}
