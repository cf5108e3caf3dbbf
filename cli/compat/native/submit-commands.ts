// Describes each scheduler's own submission command, and runs it as the user would have.

import { existsSync } from 'node:fs'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { runWithOutput } from '../../base/real-command.ts'
import type { Terminal } from '../../base/terminal.ts'
import { propagatedLimits } from '../../submit/resource-limits.ts'

export interface SubmitCommand {
  /** The value of `scheduler.kind` at which the command is native. */
  readonly scheduler: string
  readonly name: string
  /** Matches the line that names the new job. One of its groups is the ID. */
  readonly submitted: RegExp
  /** Options that suppress this line. */
  readonly quiet?: readonly string[]
}

export const submitCommands: Readonly<Partial<Record<Dialect, SubmitCommand>>> = {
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
  },
}

export interface RealSubmission {
  /** Resolves with undefined if the command ends without naming a job. */
  readonly id: Promise<number | undefined>
  readonly exitCode: Promise<number>
  /** Ends a command that waits for its job, and discards its further output. */
  abandon(): void
}

const prlimit = '/usr/bin/prlimit'

export function runSubmitCommand(
  terminal: Terminal,
  { command, path }: { readonly command: SubmitCommand; readonly path: string },
  args: readonly string[],
  { input, isQuiet }: { readonly input: Uint8Array | undefined; readonly isQuiet: boolean },
): RealSubmission {
  const id = Promise.withResolvers<number | undefined>()
  const stop = new AbortController()
  let start = ''
  const onOutput = (chunk: Buffer): void => {
    if (!isQuiet && !stop.signal.aborted) void terminal.out.write(chunk)
    start = (start + chunk.toString('latin1')).slice(0, 65_536)
    const match = command.submitted.exec(start)
    if (match) id.resolve(Number(match.slice(1).find(Boolean)))
  }
  const options = { input, onOutput, signal: stop.signal }
  const exitCode = runWithOutput(...asCaller(terminal, path, args), options)
  const ended = (): void => id.resolve(undefined)
  exitCode.then(ended, ended)
  return { id: id.promise, exitCode, abandon: () => stop.abort() }
}

/** Returns the arguments of `runRealCommand` for a command that passes its environment to a job. */
export function asCaller(terminal: Terminal, path: string, args: readonly string[]) {
  const [program = path, ...rest] = [...callersLimits(), path, ...args]
  return [{ cwd: terminal.cwd, env: callersEnvironment(terminal.env) }, program, rest] as const
}

/** Node raises its limit on open files, which the scheduler would pass on to the job. */
function callersLimits(): string[] {
  const [limit] = propagatedLimits('NOFILE')
  return limit && existsSync(prlimit) ? [prlimit, `--nofile=${limit.value}:`, '--'] : []
}

/** The launcher sets a compile cache, which the job's own programs must not share. */
function callersEnvironment(env: Terminal['env']): Terminal['env'] {
  const { NODE_COMPILE_CACHE: cache, ...others } = env
  return cache?.endsWith('/gridnode') ? others : env
}
