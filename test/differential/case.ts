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
  /** Why a run in a copy may be repeated or fail. With `shared`, tasks contend for a path. */
  readonly obstacle?: 'outside' | 'ignored' | 'name' | 'limit' | 'mode' | 'shared' | 'unsent'
  /** How it uses the files of other jobs, for the list of failures. */
  readonly pattern?: string
}

interface Script {
  readonly tasks: number
  readonly operations: readonly Operation[]
  readonly exitCode: number
}

export interface Job extends Script {
  /** Unique in its case. */
  readonly id: number
  readonly after?: { readonly job: number; readonly kind: 'afterany' | 'afterok' } | undefined
  /** It runs directly in the real directory, like a job of the home's own scheduler. */
  readonly isLocal?: boolean
  /** What a local job does at its start. It keeps its descriptors and this lock until it ends. */
  readonly opening?: { readonly command: string; readonly lock?: string }
}

/**
 * - `start` submits a job, or runs the `opening` of a local one.
 * - `finish` copies its results back, or runs the operations of a local one.
 * - `watch` makes early copies. The job then keeps running after its operations until its next step.
 * - `lose` is an outage of its node, after which it runs again. `abandon` cancels it during one.
 */
export interface Step {
  readonly kind: 'start' | 'finish' | 'watch' | 'lose' | 'cancel' | 'abandon'
  readonly job: number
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
  readonly jobs: readonly Job[]
  /** They are followed by the edits, the interruptions, and the copy-back of the remaining jobs. */
  readonly steps: readonly Step[]
  /** With `home`, the user has an agent too, and the jobs can run again in the real directory. */
  readonly mode: 'no agent' | 'agent' | 'home'
  /** Whether the scripts name their paths instead of decoding them at run time. */
  readonly isLiteral: boolean
  /** Whether each job of a chain is copied back by a separate command. */
  readonly isStepwise: boolean
  /** Whether the tasks get the view of a batch host, instead of that of the embedded executor. */
  readonly hasBatchView: boolean
  readonly edits: readonly Edit[]
  readonly cleaner?: Cleaner | undefined
  readonly interruptions: readonly Interruption[]
  /** Nothing cancels its tasks, and they exceed no limit for good. */
  readonly runsToEnd?: true
  /** The space that the host has left during the first run. */
  readonly freeBytes?: number | undefined
  /** A local program appends to this file during copy-back. */
  readonly sharedTable?: string | undefined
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

export function literalScript(job: Script): string {
  return literal(markedScript(job))
}

export function isConcurrent({ jobs }: Case): boolean {
  return jobs.filter(({ after }) => !after).length > 1
}

/** Returns whether a step acts on the job while it runs. */
export function isPaused({ steps }: Case, { id }: Job): boolean {
  return steps.some(({ job, kind }) => job === id && kind !== 'start' && kind !== 'finish')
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
    ...one.jobs.flatMap((job) => [
      `job ${job.id} (${job.isLocal ? 'local' : `tasks: ${job.tasks}; ${paths}`}):`,
      ...(job.after ? [`  # ${job.after.kind}:${job.after.job}`] : []),
      ...(job.opening?.lock ? [`  # holds the lock ${job.opening.lock}`] : []),
      ...(job.opening ? [`  ${job.opening.command} # at its start`] : []),
      literalScript(job).replaceAll('\r', '\\r').replaceAll(/^/gm, '  '),
    ]),
    `steps (${one.mode}): ${one.steps.map(({ kind, job }) => `${kind} ${job}`).join(', ')}`,
    ...(one.hasBatchView ? ['view: that of a batch host'] : []),
    ...one.edits.map(({ kind, path }) => `local edit: ${kind} ${JSON.stringify(path)}`),
    ...(one.cleaner ? [`cleaner: by ${one.cleaner.by} time, while ${one.cleaner.when}`] : []),
    ...(one.freeBytes === undefined ? [] : [`free space at the host: ${one.freeBytes} bytes`]),
    ...(one.sharedTable ? [`local writer: ${one.sharedTable}`] : []),
    ...one.interruptions.map(({ kind, write }) => `copy-back: ${kind} at write ${write}`),
  ].join('\n')
}

function markedScript({ operations, exitCode }: Script, last: readonly string[] = []): string {
  const lines = operations.map(({ command, task }) =>
    task === undefined ? command : `if [ $SLURM_ARRAY_TASK_ID = ${task} ]; then ${command}; fi`,
  )
  return [...lines, ...last, `exit ${exitCode}`].join('\n')
}

function literal(text: string): string {
  return text.replaceAll(markedPath, (_, path: string) => singleQuoted(path))
}
