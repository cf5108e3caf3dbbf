// Finds and runs the scheduler's own command that a wrapper of `gridnode compat` hides in PATH.
//
// An installed client may have no cluster behind it. Callers therefore compare the command's
// scheduler with that of the site before they run it.

import { spawn } from 'node:child_process'
import { constants } from 'node:os'
import { isAbsolute, join, resolve } from 'node:path'
import { isRealProgram, startOf } from '../../node/system/real-program.ts'
import { traitsOf } from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { failure } from './failure.ts'
import { commandClient, type Listening, type RealOutput } from './served-command.ts'
import type { Terminal } from './terminal.ts'

type Place = Pick<Terminal, 'env' | 'cwd'>

const forwardedSignals = ['SIGTERM', 'SIGHUP', 'SIGUSR1', 'SIGUSR2'] as const
/** A terminal sends these to the entire process group, and srun counts them. */
const keyboardSignals = ['SIGINT', 'SIGQUIT'] as const
const endingSignals: readonly NodeJS.Signals[] = [...keyboardSignals, 'SIGTERM', 'SIGHUP']

/**
 * Returns the path of the first `name` in PATH that is not a wrapper.
 *
 * @param scheduler a value of `scheduler.kind`. Grid Engine and PBS both have qsub, qstat and
 *   others; those of Grid Engine are in the directory of qconf.
 */
export function findRealCommand(
  { env, cwd }: Place,
  name: string,
  scheduler?: string,
): string | undefined {
  const isAmbiguous = scheduler !== undefined && name.startsWith('q')
  const hasQconf = isAmbiguous && traitsOf(scheduler).hasQconf === true
  for (const entry of env['PATH']?.split(':') ?? []) {
    if (cwd === '' && !isAbsolute(entry)) continue
    const directory = resolve(cwd, entry)
    if (!isRealProgram(join(directory, name))) continue
    if (isAmbiguous && isRealProgram(join(directory, 'qconf')) !== hasQconf) continue
    return join(directory, name)
  }
  return undefined
}

/**
 * Runs a command on this process's standard streams, and forwards signals to it. Returns its exit
 * code, or 128 plus the signal that ended it.
 */
export async function runRealCommand(
  place: Place,
  path: string,
  args: readonly string[],
): Promise<number> {
  return (await run(place, path, args, 'inherit')).code
}

/**
 * Like `runRealCommand`, for a command's last step, whose result must become the exit code. The
 * command server does not wait for this step, and gets 0.
 */
export async function endWithRealCommand(
  place: Place,
  path: string,
  args: readonly string[],
): Promise<number> {
  return commandClient()?.endWith(place, path, args) ? 0 : runRealCommand(place, path, args)
}

/** Like `runRealCommand`, but returns the output. `input` replaces the standard input. */
export function captureRealCommand(
  place: Place,
  path: string,
  args: readonly string[],
  input?: Uint8Array | string,
): Promise<RealOutput> {
  return run(place, path, args, 'pipe', input)
}

/** Like `runRealCommand`, but passes the standard output to a listener. `signal` ends the command. */
export async function runWithOutput(
  place: Place,
  path: string,
  args: readonly string[],
  { input, ...listening }: Listening & { readonly input: Uint8Array | undefined },
): Promise<number> {
  return (await run(place, path, args, listening, input)).code
}

async function run(
  { env, cwd }: Place,
  path: string,
  args: readonly string[],
  output: 'inherit' | 'pipe' | Listening,
  input?: Uint8Array | string,
): Promise<RealOutput> {
  const client = commandClient()
  if (client) return client.run({ env, cwd }, path, args, output, input)
  const stdin = input === undefined ? 'inherit' : 'pipe'
  const streams = typeof output === 'string' ? [output, output] : (['pipe', 'inherit'] as const)
  const unhandled = endingSignals.filter((signal) => process.listenerCount(signal) === 0)
  let received: { readonly signal: NodeJS.Signals; readonly isLate: boolean } | undefined
  const forward = (signal: NodeJS.Signals): void => {
    if (unhandled.includes(signal))
      received = { signal, isLate: child.exitCode !== null || statusOf(child.pid)?.[0] === 'Z' }
    const hasReceived = keyboardSignals.some((one) => one === signal) && isInForeground()
    if (!hasReceived) child.kill(signal)
  }
  const signals = [...forwardedSignals, ...keyboardSignals]
  // The command may be signaled as soon as it exists.
  for (const signal of signals) process.on(signal, forward)
  using _ = { [Symbol.dispose]: () => signals.forEach((signal) => process.off(signal, forward)) }
  const child = spawn(path, args, { env, cwd, stdio: [stdin, ...streams] })
  const [out, err]: [Buffer[], Buffer[]] = [[], []]
  if (typeof output === 'string') child.stdout?.on('data', (chunk: Buffer) => out.push(chunk))
  else {
    child.stdout?.on('data', output.onOutput)
    // On other signals, qsub -sync deletes its job.
    output.signal.addEventListener('abort', () => child.kill('SIGKILL'))
  }
  child.stderr?.on('data', (chunk: Buffer) => err.push(chunk))
  // A command that rejects its options does not read its input.
  child.stdin?.on('error', () => undefined).end(input)
  child.once('close', (code, cause) => {
    if (!received) return
    const { signal, isLate } = received
    // A shell continues its loop if this process only exits. A command that fails may have trapped it.
    if (cause === signal || (isLate && code === 0))
      process.once('exit', () => process.kill(process.pid, signal))
  })
  return await new Promise<RealOutput>((done, fail) => {
    child.once('error', (error) => fail(failure('not_run', `cannot run ${path}: ${error.message}`)))
    child.once('close', (code, signal) =>
      done({
        code: code ?? 128 + constants.signals[signal!],
        out: Buffer.concat(out),
        err: Buffer.concat(err),
      }),
    )
  })
}

/** Returns whether this process's group is the foreground group of its terminal. */
function isInForeground(): boolean {
  const fields = statusOf('self')
  return fields === undefined || fields[2] === fields[5]
}

/** Returns the fields of proc_pid_stat(5), from the state on. */
function statusOf(pid: number | 'self' | undefined): string[] | undefined {
  return startOf(`/proc/${pid}/stat`)?.split(') ').at(-1)?.split(' ')
}
