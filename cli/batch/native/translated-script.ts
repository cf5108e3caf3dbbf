// [NATIVE-11] Generates the script that the home's scheduler runs for a job of another dialect.
//
// The preface works in a temporary directory, and the job's script starts in its real one. Files are
// embedded in base64, so that the scheduler finds no directive in them.

import { homedir } from 'node:os'
import { dirname, resolve } from 'node:path'
import type { TaskRow } from '../../../protocol/api/jobs.ts'
import { singleQuoted } from '../../../protocol/base/shell-word.ts'
import { decodeVariables, isPlainName } from '../../../protocol/rules/jobs/job-variables.ts'
import { tasksOf, type JobDocument } from '../../../protocol/rules/jobs/job.ts'
import type { NativeKind } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { ownUmask } from '../../base/file-modes.ts'
import type { Terminal } from '../../base/terminal.ts'
import { streamFiles } from '../../results/stream-files.ts'
import type { BatchJob } from '../batch-plan.ts'
import { nativeCommands } from './submit-commands.ts'

export interface TranslatedJob {
  readonly job: BatchJob
  readonly document: JobDocument
  readonly site: string
  readonly scheduler: NativeKind
  /** Finds the scheduler's own commands. */
  readonly hostPath: string
  readonly env: Terminal['env']
  /** The scheduler passes no variables to the job. */
  readonly carriesVariables: boolean
  /** The scheduler numbers the tasks from 1. */
  readonly isByPosition: boolean
  /** Set if each task needs a job ID of its own. */
  readonly firstTaskNumber: number | undefined
}

/** These stand for the job's ID and the task's index and number, which only the running task knows. */
export const marks = { id: 1_987_654_321, task: 912_345_678, number: 1_876_543_219 } as const
const markedNumbers = {
  number: marks.id,
  firstTaskNumber: marks.number,
  taskIndices: String(marks.task),
}

/** dash would remove exported functions from the environment. With -p, bash passes them on. */
export const bash = '/bin/bash'

/** The other schedulers set these for every job. */
const accountVariables = ['HOME', 'USER', 'LOGNAME', 'SHELL', 'LANG']
/** These belong to the submitting shell, or describe what the scheduler allocates. */
const uncarriedVariables =
  /^(_|SHLVL|(OLD)?PWD|(SHELL|BASH)OPTS|E?UID|PPID|_CONDOR_.*|GPU_DEVICE_ORDINAL|.*_VISIBLE_DEVICES)$/

export async function translatedScript(translated: TranslatedJob): Promise<string> {
  const { job, scheduler, document } = translated
  const { identity, beforeExit = '' } = nativeCommands[scheduler]
  // The steps on other nodes need these files too.
  const bases = nodesOf(document) > 1 ? '"$HOME"' : '"${TMPDIR:-/tmp}" "$HOME"'
  const { preface, script } = await programsOf(translated)
  const enter = `cd ${singleQuoted(job.directory)} || exit 1`
  const entry = `#!${bash} -p
gn_script=$PWD/.gridnode/job-script
[ -z "$JOB_SCRIPT" ] || JOB_SCRIPT=$gn_script
${enter}
exec "$gn_script" "$@"
`
  return `#!/bin/sh
${identity}
${taskSetup(translated)}
${accountSetup(translated)}
${enter}
${redirections(translated)}
# A directory may be mounted without the right to execute.
for gn_base in ${bases}; do
  gn_dir=$(mktemp -d "$gn_base/gridnode-XXXXXX") && gn_own=$gn_dir/.gridnode &&
    mkdir "$gn_own" && ${decoded(entry)} >"$gn_own/script" && chmod 700 "$gn_own/script" &&
    [ -x "$gn_own/script" ] && break
  rm -rf "$gn_dir"
  gn_own=
done
[ -n "$gn_own" ] || exit 1
# The scheduler signals the job's script too, and this shell waits for it.
trap : HUP INT QUIT TERM USR1 USR2 XCPU
${decoded(script)} >"$gn_own/job-script" && chmod 700 "$gn_own/job-script" &&
  ${decoded(preface)} |
  sed "s/${marks.id}/$gn_id/g; s/${marks.task}/$gn_task/g; s/${marks.number}/$gn_number/g" >"$gn_own/preface" &&
  ${decoded(startScript(translated))} >"$gn_own/start" &&
  ${bash} ${job.wholeEnvironment ? '-p' : '-l'} "$gn_own/start" "$gn_dir"
gn_code=$?
rm -rf "$gn_dir"
${beforeExit}
exit "$gn_code"
`
}

/** The daemon must not supply code that runs under the user's account, so the command generates it. */
async function programsOf({ document, site }: TranslatedJob) {
  const { dialectPreface } = await import('../../../node/host/foreign-scripts/variables.ts')
  const { withPrologue } = await import('../../../node/host/environment/script-setup.ts')
  const tasks = tasksOf(document)
  const facts = { document, job: '', ...markedNumbers, task: marks.task, home: site, site }
  // The prologue checks whether the node has a module system.
  const environment = { variables: new Map([['MODULESHOME', '']]), planned: [], scratch: [] }
  return {
    preface: dialectPreface({ ...facts, tasks: tasks.ok ? tasks.value : [] })!,
    script: withPrologue(document.script, environment),
  }
}

/** Converts the task's position to its index, and its index to its number. */
function taskSetup({ job, isByPosition, firstTaskNumber }: TranslatedJob): string {
  const ranges = (job.options.array?.tasks ?? []).map(([first, last]) => `${first}-${last}`)
  const loop = `for gn_range in ${ranges.join(' ')}; do
  gn_first=\${gn_range%-*} gn_last=\${gn_range#*-}`
  const index = `gn_skip=$((gn_task - 1))
${loop}
  gn_task=$((gn_first + gn_skip)) gn_skip=$((gn_skip - (gn_last - gn_first + 1)))
  [ "$gn_skip" -ge 0 ] || break
done`
  const number = `gn_number=${firstTaskNumber}
${loop}
  [ "$gn_task" -gt "$gn_last" ] || { gn_number=$((gn_number + gn_task - gn_first)); break; }
  gn_number=$((gn_number + gn_last - gn_first + 1))
done`
  return [...(isByPosition ? [index] : []), ...(firstTaskNumber ? [number] : [])].join('\n')
}

function nodesOf({ chunks = [] }: JobDocument): number {
  return chunks.reduce((sum, chunk) => sum + chunk.nodes, 0)
}

function accountSetup({ carriesVariables, env, hostPath }: TranslatedJob): string {
  const umask = `umask ${ownUmask().toString(8).padStart(3, '0')}`
  if (!carriesVariables) return umask
  const known = accountVariables.filter((name) => env[name] !== undefined)
  const assignments = [...known.map((name) => `${name}=${env[name]}`), `PATH=${hostPath}`]
  return `${umask}\nexport ${assignments.map(singleQuoted).join(' ')}`
}

function decoded(text: string): string {
  const lines = Buffer.from(text).toString('base64').replaceAll(/.{76}/g, '$&\n')
  return `echo '${lines}' | base64 -d`
}

function redirections({ job, document, site }: TranslatedJob): string {
  const { dialect, directory } = job
  const streams = dialect === 'slurm' ? withWidths(job.streams) : job.streams
  const { name, user, array } = document
  const row = { job: '', ...markedNumbers, user, array: array === 1 }
  const task = array === 1 ? marks.task : 0
  const taskRows = [{ task, site } as TaskRow]
  const files = streamFiles({ dialect, name, streams }, { ...row, taskRows }, task)
  const word = (path: string): string =>
    singleQuoted(path)
      .replaceAll(
        /\0(\d+):(\d+)\0/g,
        (_, width: string, value: string) => `'"$(printf %0${width}d '${value}')"'`,
      )
      .replaceAll(String(marks.id), `'"$gn_id"'`)
      .replaceAll(String(marks.task), `'"$gn_task"'`)
      .replaceAll(String(marks.number), `'"$gn_number"'`)
  const [out, error] = [files.out, files.error].map((one) =>
    resolve(directory, one.replace(/^~(?=\/)/, homedir())),
  ) as [string, string]
  const toError = error === out ? '>&1' : `${streams.append?.error ? '>>' : '>'}${word(error)}`
  return `mkdir -p ${word(dirname(out))} ${word(dirname(error))}
exec </dev/null ${streams.append?.out ? '>>' : '>'}${word(out)} 2${toError}`
}

/** A mark cannot be padded, so a symbol such as `%4a` becomes `4:%a` between NUL bytes. */
function withWidths(streams: BatchJob['streams']): BatchJob['streams'] {
  const marked = (pattern: string): string =>
    pattern.includes('\\')
      ? pattern
      : pattern.replaceAll(/%(\d{0,2})(.)/g, (whole, width: string, letter: string) =>
          width !== '' && 'AaJj'.includes(letter) ? `\0${width}:%${letter}\0` : whole,
        )
  return { ...streams, out: marked(streams.out), error: marked(streams.error) }
}

function startScript(translated: TranslatedJob): string {
  const { job, document, site, hostPath, env, carriesVariables } = translated
  // A scheduler's login shell resets search paths, and its job script drops functions.
  const restored = Object.entries(job.wholeEnvironment ? env : {}).filter(([name]) =>
    carriesVariables
      ? !uncarriedVariables.test(name)
      : /^(PATH|LD_LIBRARY_PATH|BASH_FUNC_.*)$/.test(name),
  )
  const variables = [
    ...restored,
    ...decodeVariables(document).named,
    ['GRIDNODE_SITE', site],
    ['GRIDNODE_HOST_PATH', hostPath],
    ['GRIDNODE_WALLTIME_SECONDS', String(document.walltime_seconds)],
  ] as const
  const assignments = (isPlain: boolean): string =>
    variables
      .filter(([name]) => isPlainName(name) === isPlain)
      .map(([name, value]) => singleQuoted(`${name}=${value}`))
      .join(' ')
  const args = job.args.map(singleQuoted).join(' ')
  return `cd "$1" || exit 1
export ${assignments(true)}
exec /usr/bin/env ${assignments(false)} ${bash} --posix -p .gridnode/preface ${args}
`
}
