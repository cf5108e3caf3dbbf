// Describes one case of the differential test, and renders its job scripts.
//
// Paths, contents and scripts have one character per byte, because a name need not be UTF-8. Paths
// are relative to the job's directory.

import { singleQuoted } from '../../protocol/base/shell-word.ts'
import { entryText, type Tree } from './tree.ts'

export interface Operation {
  /** Unique in its case. */
  readonly id: number
  /** A shell command, with its paths marked by `sh`. */
  readonly command: string
  /** The only array task that runs it. */
  readonly task?: number
  /** Why its result may be reported instead of applied. An `outside` operation may also fail. */
  readonly obstacle?: 'outside' | 'ignored' | 'name' | 'limit' | 'mode' | 'shared' | 'unsent'
  /** It derives `path` from an input that is not sent. A message must name one of the `inputs`. */
  readonly derives?: { readonly path: string; readonly inputs: readonly string[] }
}

export interface Job {
  readonly tasks: number
  readonly operations: readonly Operation[]
  readonly exitCode: number
}

/** A change by the owner, after submission and before copy-back. */
export interface Edit {
  readonly kind: 'write' | 'append' | 'delete' | 'chmod' | 'link'
  readonly path: string
}

/** Removes old files from the directory of the first job at its host. */
export interface Cleaner {
  readonly when: 'queued' | 'running'
  readonly by: 'access' | 'modification'
}

/** Stops copy-back at one of its writes, which are counted from 1. */
export interface Interruption {
  readonly kind: 'kill' | 'full disk'
  readonly write: number
}

export interface Case {
  readonly files: Tree
  /** Each job depends on the previous one. */
  readonly jobs: readonly Job[]
  /** Whether the scripts name their paths instead of decoding them at run time. */
  readonly isLiteral: boolean
  /** Whether each job of a chain is copied back by a separate command. */
  readonly isStepwise: boolean
  /** Whether the tasks get the view of a batch host, instead of that of the embedded executor. */
  readonly hasBatchView: boolean
  readonly edits: readonly Edit[]
  readonly cleaner?: Cleaner | undefined
  readonly interruptions: readonly Interruption[]
}

export const resultLimits = { bytes: 128 * 2 ** 20, files: 80 }
export const editedLine = 'edited locally\n'
export const editedMode = 0o604

const markedPath = /‹([^›]*)›/g

/** Builds a command in which every interpolated string is a path. */
export function sh(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  return String.raw(parts, ...values.map((one) => (typeof one === 'string' ? `‹${one}›` : one)))
}

export function operationsOf({ jobs }: Case): Operation[] {
  return jobs.flatMap(({ operations }) => operations)
}

export function literalScript(job: Job): string {
  return literal(markedScript(job))
}

/** @param pause a named pipe on which the job waits after its operations, if it exists */
export function submittedScript(job: Job, isLiteral: boolean, pause?: string): string {
  const hidden: string[] = []
  const last = pause === undefined ? [] : [sh`[ ! -p ${pause} ] || read -r line <${pause}`]
  const body = markedScript(job, last).replaceAll(markedPath, (_, path: string) => {
    if (isLiteral && path !== pause && /^[ -~]*$/.test(path)) return singleQuoted(path)
    if (!hidden.includes(path)) hidden.push(path)
    return `"$p${hidden.indexOf(path)}"`
  })
  if (hidden.length === 0) return body
  const encoded = Buffer.from(hidden.join('|'), 'latin1').toString('base64')
  const assignments = hidden.map((_, at) => `p${at}=\${all%%|*}; all=\${all#*|}`)
  return [`all=$(echo ${encoded} | base64 -d)`, ...assignments, body].join('\n')
}

/**
 * Returns the ids of the operations whose failure a job's output shows. An id is negated if the
 * operation has created its directory before it failed.
 */
export function failedOperations(output: string): number[] {
  return [...output.matchAll(/^failed (-?\d+)$/gm)].map(([, id]) => Number(id))
}

export function editScript({ kind, path }: Edit): string {
  const parent = path.replace(/[^/]*$/, '.')
  const commands = {
    write: sh`mkdir -p -- ${parent}; printf ${editedLine} >${path}`,
    append: sh`printf ${editedLine} >>${path}`,
    delete: sh`rm -f -- ${path}`,
    chmod: sh`chmod ${editedMode.toString(8)} -- ${path}`,
    link: sh`ln -sfT -- edited ${path}`,
  }
  return literal(commands[kind])
}

export function caseText(one: Case): string {
  const paths = one.isLiteral ? 'literal paths' : 'quoted paths are decoded at run time'
  return [
    'files:',
    ...[...one.files].map(([path, entry]) => `  ${JSON.stringify(path)}: ${entryText(entry)}`),
    ...one.jobs.flatMap((job, at) => [
      `job ${at + 1} (tasks: ${job.tasks}; ${paths}):`,
      literalScript(job).replaceAll('\r', '\\r').replaceAll(/^/gm, '  '),
    ]),
    ...(one.hasBatchView ? ['view: that of a batch host'] : []),
    ...one.edits.map(({ kind, path }) => `local edit: ${kind} ${JSON.stringify(path)}`),
    ...(one.cleaner ? [`cleaner: by ${one.cleaner.by} time, while ${one.cleaner.when}`] : []),
    ...one.interruptions.map(({ kind, write }) => `copy-back: ${kind} at write ${write}`),
  ].join('\n')
}

function markedScript({ operations, exitCode }: Job, last: readonly string[] = []): string {
  const lines = operations.map(({ id, command, task, obstacle }) => {
    const line = obstacle === 'outside' ? reportingFailure(command, id) : command
    return task === undefined ? line : `if [ $SLURM_ARRAY_TASK_ID = ${task} ]; then ${line}; fi`
  })
  return [...lines, ...last, `exit ${exitCode}`].join('\n')
}

function reportingFailure(command: string, id: number): string {
  const [first, write] = command.split(' && ')
  const steps = write === undefined ? first : `${first} && { ${write} || echo failed -${id}; }`
  return `${steps} || echo failed ${id}`
}

function literal(text: string): string {
  return text.replaceAll(markedPath, (_, path: string) => singleQuoted(path))
}
