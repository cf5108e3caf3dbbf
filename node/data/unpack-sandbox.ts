// Runs the programs that unpack an untrusted image [IMAGE-2]. They run in bubblewrap without a
// network or capabilities, see only the system's software and their input, and can write to one
// directory. They are stopped when they exceed a size limit or a deadline. Apptainer provides the
// same for a job's layers on a machine where bubblewrap does not work [ROOT-4].

import { accessSync, constants, existsSync, lstatSync, readlinkSync, realpathSync } from 'node:fs'
import { mkdir, mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, isAbsolute, join } from 'node:path'
import { SchedulerFailure, type ApptainerMode } from '../scheduler/driver.ts'
import { run, type RunResult } from '../scheduler/processes/exec.ts'
import { readDescendants, readKernelFile } from '../scheduler/processes/process-table.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import { DataError } from './interface.ts'

export interface UnpackSpace {
  /** Mounted at /work. */
  readonly directory: string
  readonly bytesMax: number
  readonly signal: AbortSignal
  /** Default: bubblewrap. */
  readonly sandbox?: Sandbox | undefined
}

export type Sandbox = 'bubblewrap' | ApptainerMode

/** The image exceeds the space that was reserved for it. */
export class SpaceExceeded extends DataError {
  constructor() {
    super('cache_full', 'the unpacked image exceeds the available space in the cache')
  }
}

const unpackTimeoutMs = 60 * 60_000
const writtenPollMs = 100
const usagePollMs = 2_000
const systemPath = '/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin'
const systemDirectories = ['/usr', '/bin', '/sbin', '/lib', '/lib64', '/etc']
/** The parts of an installation prefix that a program needs. The prefix may be a home directory. */
const prefixParts = ['bin', 'lib', 'lib64', 'libexec', 'etc', 'var/apptainer']

/** Returns the real path of a program in the daemon's PATH. */
export function findProgram(name: string): string | undefined {
  for (const directory of (process.env['PATH'] ?? '').split(':').filter(isAbsolute)) {
    try {
      accessSync(join(directory, name), constants.X_OK)
      return realpathSync(join(directory, name))
    } catch {
      // The next directory may have it.
    }
  }
  return undefined
}

/**
 * Returns the bubblewrap command and its options. Root appears as an ordinary user, so that the
 * programs do not try to set owners.
 */
export function unpackSandbox(programs: readonly string[]): string[] {
  return [
    findProgram('bwrap') ?? 'bwrap',
    '--die-with-parent',
    '--new-session',
    '--cap-drop',
    'ALL',
    '--unshare-user',
    '--unshare-net',
    '--unshare-pid',
    '--unshare-ipc',
    ...(process.getuid?.() === 0 ? ['--uid', '65534', '--gid', '65534'] : []),
    ...systemDirectories.flatMap((path) =>
      lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()
        ? ['--symlink', readlinkSync(path), path]
        : ['--ro-bind-try', path, path],
    ),
    ...installedPaths(programs).flatMap((path) => ['--ro-bind-try', path, path]),
    '--proc',
    '/proc',
    '--dir',
    '/dev',
    // A full /dev would include a writable file system in memory.
    ...['null', 'zero', 'urandom'].flatMap((name) => [
      '--dev-bind',
      `/dev/${name}`,
      `/dev/${name}`,
    ]),
  ]
}

function installedPaths(programs: readonly string[]): string[] {
  return programs
    .filter((path) => !systemDirectories.some((one) => path.startsWith(`${one}/`)))
    .flatMap((path) => [...prefixParts.map((part) => join(dirname(path), '..', part)), path])
}

/** @param empty an empty directory, which becomes the read-only root */
function apptainerSandbox(
  program: string,
  inputs: ReadonlyMap<string, string>,
  { directory, sandbox, empty }: UnpackSpace & { readonly empty: string },
): string[] {
  const software = [...systemDirectories, ...installedPaths([program])].filter(existsSync)
  const mount = (source: string, target: string, ...more: string[]): string =>
    [`src=${source}`, `dst=${target}`, ...more]
      .map((field) => `"${field.replaceAll('"', '""')}"`)
      .join()
  const mounts = [
    ...software.map((path) => mount(path, path, 'ro')),
    ...[...inputs].map(([target, path]) => mount(path, target, 'ro')),
    mount(directory, '/work'),
  ]
  const isolation =
    '--containall --net --network none --no-privs --no-home --no-mount cwd,tmp,hostfs,sys'
  return [
    'env',
    `APPTAINER_CONFIGDIR=${empty}`,
    `SINGULARITY_CONFIGDIR=${empty}`,
    findProgram('apptainer') ?? findProgram('singularity') ?? 'apptainer',
    ...`--silent --nocolor exec ${isolation} --env LC_ALL=C --pwd /work`.split(' '),
    ...(sandbox === 'userns' ? ['--userns'] : []),
    ...mounts.flatMap((one) => ['--mount', one]),
    empty,
  ]
}

/** Returns the first sandbox that can run tar on this machine. */
export async function sandboxForTar(): Promise<Sandbox | undefined> {
  const tar = findProgram('tar')
  if (tar === undefined) return undefined
  const failure = await commandFailure([...unpackSandbox([tar]), '--', tar, '--version'])
  if (failure === undefined) return 'bubblewrap'
  await using work = await mkdtempDisposable(join(tmpdir(), 'gridnode-unpack-'))
  for (const sandbox of ['userns', 'setuid'] as const) {
    const signal = clock.deadline(30_000)
    const space = { directory: work.path, bytesMax: Infinity, signal, sandbox }
    const result = await runUnpacker(['tar', '--version'], new Map(), space).catch(() => undefined)
    if (result?.code === 0) return sandbox
  }
  return undefined
}

/** Returns the error of a short command, or undefined if it succeeds. */
export async function commandFailure(argv: readonly string[]): Promise<string | undefined> {
  try {
    const { code, stderr } = await run(argv, { timeoutMs: 30_000 })
    return code === 0 ? undefined : `${argv[0]} exited with code ${code}: ${lastLine(stderr)}`
  } catch (error) {
    return messageOf(error)
  }
}

/** Returns the end of a program's output. It may quote the image, so only printable ASCII is kept. */
export function lastLine(output: string): string {
  return (output.trim().split('\n').at(-1) ?? '').replaceAll(/[^ -~]/g, '?').slice(-200)
}

/**
 * Runs a program from the daemon's PATH in the sandbox.
 *
 * @param inputs maps paths in the sandbox to the files that are mounted there, read-only
 * @throws SpaceExceeded; DataError `unavailable` if the program is missing or times out
 */
export async function runUnpacker(
  [name = '', ...args]: readonly string[],
  inputs: ReadonlyMap<string, string>,
  space: UnpackSpace,
): Promise<RunResult> {
  const program = findProgram(name)
  if (!program)
    throw new DataError('unavailable', `cannot unpack the image or layer: ${name} is missing`)
  const isBubblewrap = (space.sandbox ?? 'bubblewrap') === 'bubblewrap'
  await using empty = isBubblewrap
    ? undefined
    : await mkdtempDisposable(join(tmpdir(), 'gridnode-unpack-'))
  // Apptainer creates all other mount points.
  for (const name of ['dev', 'proc']) if (empty) await mkdir(join(empty.path, name))
  const sandbox = empty
    ? apptainerSandbox(program, inputs, { ...space, empty: empty.path })
    : [
        ...unpackSandbox([program]),
        '--bind',
        space.directory,
        '/work',
        ...[...inputs].flatMap(([target, path]) => ['--ro-bind', path, target]),
        '--remount-ro',
        '/',
        '--chdir',
        '/work',
        '--',
      ]
  const argv = [...sandbox, program, ...args]
  const exceeded = new AbortController()
  const finished = new AbortController()
  const watch = (measure: () => Promise<number>, pauseMs: number): void =>
    void poll(measure, { pauseMs, bytesMax: space.bytesMax, signal: finished.signal }).then(
      () => exceeded.abort(),
      () => undefined,
    )
  try {
    return await run(argv, {
      timeoutMs: unpackTimeoutMs,
      signal: AbortSignal.any([space.signal, exceeded.signal]),
      env: {
        PATH: `${dirname(program)}:${systemPath}`,
        HOME: '/work',
        TMPDIR: '/work',
        LC_ALL: 'C',
      },
      onStarted(pid) {
        // The first catches large files, even in unreadable directories; the second many small ones.
        watch(async () => writtenBytes(pid), writtenPollMs)
        watch(() => diskUsage(space.directory, finished.signal), usagePollMs)
      },
    })
  } catch (error) {
    space.signal.throwIfAborted()
    if (exceeded.signal.aborted) throw new SpaceExceeded()
    const isFlood = error instanceof SchedulerFailure && error.code === 'malformed'
    const message = `cannot unpack the image or layer: ${lastLine(messageOf(error))}`
    throw new DataError(isFlood ? 'bad_image' : 'unavailable', message, error)
  } finally {
    finished.abort()
  }
}

/** Resolves when the measurement exceeds the limit. Spends at most a fifth of the time measuring. */
async function poll(
  measure: () => Promise<number>,
  { pauseMs, bytesMax, signal }: { pauseMs: number; bytesMax: number; signal: AbortSignal },
): Promise<void> {
  for (let tookMs = 0; ;) {
    await clock.sleep(Math.max(pauseMs, 4 * tookMs), signal)
    signal.throwIfAborted()
    const startedMs = clock.monotonicMs()
    if ((await measure()) > bytesMax) return
    tookMs = clock.monotonicMs() - startedMs
  }
}

function writtenBytes(pid: number): number {
  return readDescendants(pid).reduce((sum, one) => {
    const counters = readKernelFile(`/proc/${one}/io`) ?? ''
    return sum + Number(/^wchar: (\d+)/m.exec(counters)?.[1] ?? 0)
  }, 0)
}

/** Returns the allocated size of a directory. Each file also counts for the space of its inode. */
export async function diskUsage(directory: string, signal: AbortSignal): Promise<number> {
  const script = 'for unit in -k --inodes; do du -s "$unit" "$1" 2>/dev/null; done'
  const options = { timeoutMs: unpackTimeoutMs, signal }
  const { stdout } = await run(['sh', '-c', script, 'sh', directory], options)
  const [kib = 0, inodes = 0] = stdout.split('\n').map((line) => Number.parseInt(line) || 0)
  return kib * 1024 + inodes * 256
}
