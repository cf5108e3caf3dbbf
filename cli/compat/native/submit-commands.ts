// Describes each scheduler's own submission command, and runs it as the user would have.

import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { runWithOutput } from '../../base/real-command.ts'
import type { Terminal } from '../../base/terminal.ts'
import { propagatedLimits } from '../../submit/resource-limits.ts'
import type { BatchScript } from '../batch/script.ts'

export interface SubmitCommand {
  /** The value of `scheduler.kind` at which the command is native. */
  readonly scheduler: string
  readonly name: string
  /** Matches the line that names the new job. One of its groups is the ID. */
  readonly submitted: RegExp
  /** Options that suppress this line. */
  readonly quiet?: readonly string[]
  /** A command that waits for its job writes this line to a pipe only when it exits. */
  readonly isBuffered?: true
  /** Variables that suppress this line, or send it to standard error. */
  readonly variables?: { readonly quiet: string; readonly toStderr: string }
  /** [NATIVE-10] The scheduler cannot learn the outcome of a job that has left. */
  readonly needsParentsHere?: true
  /** The command reads a description, which names the file of the script. */
  readonly needsStoredScript?: true
  /** [NATIVE-11] The user's background process applies the dependencies of a translated job. */
  readonly lacksDependencies?: true
}

const pbsQsub = {
  name: 'qsub',
  submitted: /^(\d+)(?:\[\])?(?:\.\S+)?\n/m,
  quiet: ['-z'],
  needsParentsHere: true,
} as const

export const submitCommands: Readonly<Record<Dialect, SubmitCommand>> = {
  slurm: {
    scheduler: 'slurm',
    name: 'sbatch',
    submitted: /^(?:Submitted batch job (\d+)|(\d+)(?:;\S+)?)\n/m,
    quiet: ['-Q', '--quiet'],
  },
  grid_engine: {
    scheduler: 'grid-engine',
    name: 'qsub',
    submitted: /^(?:Your job(?:-array)? (\d+)[. ].*|(\d+)(?:\.\d+-\d+:\d+)?)\n/m,
    isBuffered: true,
  },
  pbs: { scheduler: 'pbs', ...pbsQsub },
  torque: { scheduler: 'torque', ...pbsQsub },
  lsf: {
    scheduler: 'lsf',
    name: 'bsub',
    submitted: /^Job <(\d+)> is submitted to/m,
    variables: { quiet: 'BSUB_QUIET', toStderr: 'BSUB_STDERR' },
    needsParentsHere: true,
  },
}

/** [NATIVE-11] The commands that take translated jobs. HTCondor has no dialect of its own. */
export const translatingCommands: readonly SubmitCommand[] = [
  ...Object.values(submitCommands),
  {
    scheduler: 'htcondor',
    name: 'condor_submit',
    submitted: /^(\d+)\.\d+ - \d+\.\d+$/m,
    needsStoredScript: true,
    lacksDependencies: true,
  },
]

/** Returns how the scheduler's command may treat a job differently from gridnode's, if it may. */
export function whyDiffersElsewhere(
  { job: { dialect, options }, directives }: BatchScript,
  script: string,
  cwd: string,
): string | undefined {
  if (directives.switches.reservation) return 'it uses a reservation at this site'
  // With LSB_BSUB_PARSE_SCRIPT, bsub reads the directives of a file that is given as a command.
  if (dialect === 'lsf' && directives.operands.length > 0 && /^[ \t]*#[ \t]*BSUB/m.test(script)) {
    return "its #BSUB lines are in a command; submit it with 'bsub < FILE'"
  }
  const isPbs = dialect === 'pbs' || dialect === 'torque'
  const choosesDirectory =
    options.workDirectory !== undefined || /\b(cd|pushd|chdir)\b/.test(script)
  return isPbs && !choosesDirectory && cwd !== homedir()
    ? 'it runs in the home directory; add cd $PBS_O_WORKDIR'
    : undefined
}

export interface RealSubmission {
  /** Resolves with undefined if the command ends without naming a job. */
  readonly id: Promise<number | undefined>
  readonly exitCode: Promise<number>
  /** Ends a command that waits for its job, and discards its further output. */
  abandon(): void
}

const prlimit = '/usr/bin/prlimit'

const stdbuf = '/usr/bin/stdbuf'

/** Returns a command that prints the job's ID at once, unless the job would inherit stdbuf's library. */
export function withPromptId(
  { command, path }: { readonly command: SubmitCommand; readonly path: string },
  args: readonly string[],
  { options }: Pick<BatchScript['directives'], 'options'>,
): { readonly path: string; readonly args: readonly string[] } {
  const inherits =
    options.wholeEnvironment === true ||
    options.environment?.some(({ name }) => name === 'LD_PRELOAD')
  return command.isBuffered && !inherits && existsSync(stdbuf)
    ? { path: stdbuf, args: ['-oL', path, ...args] }
    : { path, args }
}

export function runSubmitCommand(
  terminal: Terminal,
  { command, path }: { readonly command: SubmitCommand; readonly path: string },
  args: readonly string[],
  { input, isQuiet }: { readonly input: Uint8Array | undefined; readonly isQuiet: boolean },
): RealSubmission {
  const id = Promise.withResolvers<number | undefined>()
  const stop = new AbortController()
  const { quiet = '', toStderr = '' } = command.variables ?? {}
  const { [quiet]: isSilenced, [toStderr]: isRedirected, ...env } = terminal.env
  const stream = isRedirected === undefined ? terminal.out : terminal.err
  let start = ''
  const onOutput = (chunk: Buffer): void => {
    if (!isQuiet && isSilenced === undefined && !stop.signal.aborted) void stream.write(chunk)
    start = (start + chunk.toString('latin1')).slice(0, 65_536)
    const match = command.submitted.exec(start)
    if (match) id.resolve(Number(match.slice(1).find(Boolean)))
  }
  const options = { input, onOutput, signal: stop.signal }
  const exitCode = runWithOutput(...asCaller({ cwd: terminal.cwd, env }, path, args), options)
  const ended = (): void => id.resolve(undefined)
  exitCode.then(ended, ended)
  return { id: id.promise, exitCode, abandon: () => stop.abort() }
}

/** Returns the arguments of `runRealCommand` for a command that passes its environment to a job. */
export function asCaller(
  terminal: Pick<Terminal, 'cwd' | 'env'>,
  path: string,
  args: readonly string[],
) {
  const [program = path, ...rest] = [...callersLimits(), path, ...args]
  return [{ cwd: terminal.cwd, env: callersEnvironment(terminal.env) }, program, rest] as const
}

/** Node raises its limit on open files, which the scheduler would pass on to the job. */
function callersLimits(): string[] {
  const [limit] = propagatedLimits('NOFILE')
  return limit && existsSync(prlimit) ? [prlimit, `--nofile=${limit.value}:`, '--'] : []
}

/** The launcher sets a compile cache, which the job's own programs must not share. */
export function callersEnvironment(env: Terminal['env']): Terminal['env'] {
  const { NODE_COMPILE_CACHE: cache, ...others } = env
  return cache?.endsWith('/gridnode') ? others : env
}
