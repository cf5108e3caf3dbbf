// Makes the arguments that run a task of the embedded executor in a sandbox, by bubblewrap (bwrap),
// and under another account, by setpriv.
//
// In the sandbox a task sees: the system, read-only; its own directory, writable, also under a
// second path if asked for; a `/tmp` of its own on the disk, removed with the directory. It sees no
// home directories, nothing of the node, and no directory or process of other tasks. With the view
// `system` it sees no other file system either, and so no backup of the keys. It has no
// capabilities and gets no new ones. A task that stays root sees none of the system's sockets. The
// network is open, unless it is switched off.
//
// Only options of bubblewrap 0.4.0 are used. It creates directories with mode 0755. It ignores the
// SIGTERM that asks a task to end (signal-shield.ts).

import { accessSync, constants, existsSync, lstatSync, readdirSync, readlinkSync } from 'node:fs'
import { dirname, join, normalize, relative, sep } from 'node:path'
import { messageOf } from '../../system/failure.ts'
import { SchedulerFailure, type LocalAccount } from '../driver.ts'
import { run } from './exec.ts'
import { ignoringArguments, nothingRestores, restoringArguments } from './signal-shield.ts'
import { accountArguments } from './switch-account.ts'

export interface SandboxOptions {
  /** Directories that are hidden from a task, such as the node's own. */
  readonly hide: readonly string[]
  /** Paths below those that it may read all the same. */
  readonly show: readonly string[]
  /** `system`: only the operating system, installed software and `show`. Default `all`. */
  readonly view?: 'system' | 'all'
  /** Further directories to hide, which may change while the daemon runs. */
  readonly hideNow?: () => readonly string[]
  readonly network: boolean
  /** Arguments before a task's command, such as limits that count for its sandbox alone. */
  readonly before?: readonly string[]
  /** Arguments before a task's command that restore SIGTERM. `openSandbox` sets them. */
  readonly restore?: readonly string[]
}

export interface Sandboxed {
  readonly directory: string
  readonly seenAt?: string | undefined
  readonly account?: LocalAccount | undefined
}

const hiddenAlways = ['/home', '/root', '/var/tmp']
/**
 * Even without capabilities, a process of root is trusted by the services behind these sockets. The
 * service manager would start anything for it. The sockets for host names stay.
 */
const hiddenFromRoot = '/run'
const shownToRoot = ['stub-resolv.conf', 'resolv.conf']
  .map((name) => `/run/systemd/resolve/${name}`)
  .concat('/run/NetworkManager/resolv.conf', '/run/resolvconf')
/** No task runs in these. The sandbox has its own content there. */
const systemDirectories = [
  '/bin',
  '/boot',
  '/dev',
  '/etc',
  '/lib',
  '/lib32',
  '/lib64',
  '/libx32',
  '/proc',
  '/run',
  '/sbin',
  '/sys',
  '/usr',
]
/** The view `system` also has the usual roots of installed software. */
const systemView = [
  ...systemDirectories,
  '/opt',
  '/app',
  '/apps',
  '/appl',
  '/sw',
  '/soft',
  '/software',
  '/spack',
  '/cvmfs',
  '/nix',
  '/gnu',
  '/snap',
]
/** What programs read of /var: user lookups, font and TeX caches, package databases. */
const systemState = [
  'lib/sss/pipes',
  'lib/sss/mc',
  'lib/alternatives',
  'lib/dpkg',
  'lib/rpm',
  'lib/texmf',
  'lib/ghc',
  'lib/gems',
  'lib/ca-certificates',
  'cache/fontconfig',
].map((path) => `/var/${path}`)
/** So many entries are shown where a directory is replaced by a copy with one more entry. */
const entriesMax = 1_024

/** The part of the task's directory that it sees as /tmp. */
export const temporaryName = join('.gridnode', 'tmp')

const shielded = ['TERM']

export interface OpenedSandbox {
  readonly sandbox?: SandboxOptions
  /** With `auto`: why bubblewrap does not work although it is installed. */
  readonly fault?: string
}

/**
 * Opens the sandbox if the config asks for one; with `auto`, if it works here.
 *
 * @throws SchedulerFailure `missing`: it does not work
 */
export async function openSandbox(
  wanted: ({ readonly kind: 'auto' | 'bubblewrap' } & SandboxOptions) | undefined,
): Promise<OpenedSandbox> {
  if (!wanted) return {}
  const isInstalled = (await faultOf(['sh', '-c', 'command -v bwrap'])) === undefined
  const opened = isInstalled ? await probe(wanted) : {}
  if (opened.sandbox || wanted.kind === 'auto') return opened
  throw new SchedulerFailure(
    'missing',
    `the sandbox does not work: ${opened.fault ?? 'bwrap is not in the PATH'}; ` +
      'install bubblewrap, or set scheduler.sandbox = "none"',
  )
}

/** Runs a command in the sandbox with the options that a task gets. */
async function probe(options: SandboxOptions): Promise<OpenedSandbox> {
  const empty = [...bubblewrapArguments(options, {}), ...firstWords]
  const fault = await faultOf([...empty, 'true'])
  if (fault !== undefined) return { fault }
  for (const restore of restoringArguments(shielded)) {
    const works = (await faultOf([...empty, ...restore, 'true'])) === undefined
    if (works) return { sandbox: { ...options, restore } }
  }
  return { fault: nothingRestores }
}

async function faultOf(argv: readonly string[]): Promise<string | undefined> {
  try {
    const { code, stderr } = await run(argv, { timeoutMs: 10_000 })
    return code === 0 ? undefined : `bwrap ended with ${code}: ${stderr.trim().slice(0, 200)}`
  } catch (error) {
    return messageOf(error)
  }
}

/** Why a task cannot see its directory under that path; undefined when it can. */
export function seenAtFault(seenAt: string): string | undefined {
  const path = normalize(seenAt)
  const top = `/${path.split('/')[1] ?? ''}`
  if (path === '/' || systemDirectories.includes(top)) {
    return `expected a working directory, got ${seenAt}, which is the system's`
  }
  return undefined
}

/** The name of the first process of a sandbox, which does not belong to the task. */
export const firstProcess = 'gridnode-first'

/**
 * Waits for the command. Nothing waits for bubblewrap's own first process, so the processor time of
 * the task would be lost with it. Messages of the shell about a signal are dropped.
 */
const firstWords = [
  '--as-pid-1',
  '--',
  'sh',
  '-c',
  'trap : INT; exec 3>&2 2>/dev/null; (exec "$@" 2>&3 3>&-); exit $?',
  firstProcess,
]

/** The arguments before a task's command. */
export function sandboxArguments(options: SandboxOptions, task: Sandboxed): string[] {
  const keep = task.account ? ['--cap-add', 'CAP_SETUID', '--cap-add', 'CAP_SETGID'] : []
  return [
    ...bubblewrapArguments(options, task),
    ...keep,
    ...firstWords,
    ...accountArguments(task.account),
    ...(options.before ?? []),
    ...(options.restore ?? []),
  ]
}

/**
 * Enters the directory and opens the streams of a task with the rights of its account. Others may
 * not be able to enter it, and the task may have put links in the place of the streams.
 */
export function streamArguments({ account, directory, seenAt }: Sandboxed): string[] {
  if (!account) return []
  const script = 'cd "$1" && shift && exec "$@" >>.gridnode/stdout 2>>.gridnode/stderr'
  return ['sh', '-c', script, 'gridnode-streams', seenAt ?? directory]
}

function bubblewrapArguments(options: SandboxOptions, task: Partial<Sandboxed>): string[] {
  const { directory, seenAt } = task
  // Directories in /tmp, or in another hidden directory, are hidden with it.
  const isRoot = process.getuid?.() === 0 && !task.account
  const fromRoot = isRoot ? [hiddenFromRoot] : []
  const isSystem = options.view === 'system'
  // Links at the top, such as /home to /usr/home, reveal nothing by themselves.
  const foreign = !isSystem
    ? []
    : readdirSync('/', { withFileTypes: true })
        .filter((entry) => entry.isDirectory())
        .map(({ name }) => `/${name}`)
        .filter((path) => path !== '/tmp' && !systemView.includes(path))
  const all = [
    ...new Set([
      ...hiddenAlways,
      ...fromRoot,
      ...foreign,
      ...options.hide,
      ...(options.hideNow?.() ?? []),
    ]),
  ].filter((path) => existsSync(path))
  const shown = [...(isSystem ? systemState : []), ...options.show]
  // What `show` reveals may contain the data directory or a backup.
  const covered = all.filter(
    (path) =>
      !foreign.includes(path) &&
      !hiddenAlways.includes(path) &&
      shown.some((one) => isBelow(path, one)),
  )
  const hidden = all.filter((path) => !['/tmp', ...all].some((other) => isBelow(path, other)))
  const places =
    directory === undefined ? [] : [directory, ...(seenAt === undefined ? [] : [normalize(seenAt)])]
  const empty = ['/tmp', ...hidden]
  const closed = [...hidden, ...places].flatMap((path) =>
    empty.some((one) => isBelow(path, one)) ? [] : (closedOnWay(path) ?? []),
  )
  const missing = places.flatMap((path) => baseToRebuild(path, empty) ?? [])
  const rebuilt = [...new Set([...closed, ...missing])].sort((a, b) => a.length - b.length)
  const roots = ['/', ...empty, ...rebuilt, ...covered]
  return [
    ...ignoringArguments(shielded),
    'bwrap',
    '--die-with-parent',
    '--unshare-pid',
    '--unshare-ipc',
    '--cap-drop',
    'ALL',
    ...(options.network ? [] : ['--unshare-net']),
    ...entriesOf('/', ['dev', 'proc', 'tmp']),
    '--dev',
    '/dev',
    '--proc',
    '/proc',
    // Before the hidden paths, because it would show them.
    ...rebuilt.flatMap((path) => ['--tmpfs', path, ...entriesOf(path)]),
    ...hidden.flatMap((path) => ['--tmpfs', path]),
    ...(foreign.includes('/var') ? ['--dir', '/var/tmp', '--symlink', '/run', '/var/run'] : []),
    ...readable(isRoot ? shownToRoot : []),
    ...shown
      .filter((path) => !inTmp(path) && existsSync(path))
      .flatMap((path) => [...wayTo(path, roots), ...readable([path])]),
    ...(directory === undefined
      ? ['--tmpfs', '/tmp']
      : ['--bind', join(directory, temporaryName), '/tmp']),
    // After the task's own /tmp, which would cover them.
    ...readable(options.show.filter(inTmp)),
    ...covered.flatMap((path) => ['--tmpfs', path]),
    ...readable(shown.filter((one) => covered.some((path) => isBelow(one, path)))),
    ...places.flatMap((path) => [...wayTo(path, roots), '--bind', directory!, path]),
    ...(directory === undefined || task.account ? [] : ['--chdir', seenAt ?? directory]),
    '--setenv',
    'HOME',
    '/tmp',
    '--setenv',
    'TMPDIR',
    '/tmp',
  ]
}

function readable(paths: readonly string[]): string[] {
  return paths.flatMap((path) => ['--ro-bind-try', path, path])
}

function inTmp(path: string): boolean {
  return isBelow(normalize(path), '/tmp')
}

/**
 * The directory that must be replaced by a copy so that `path` can be made. bubblewrap can make
 * directories only in its own. So if `path` does not exist, this is the lowest existing directory
 * above it.
 */
function baseToRebuild(path: string, empty: readonly string[]): string | undefined {
  if (empty.some((one) => isBelow(path, one)) || existsSync(path)) return undefined
  let base = dirname(path)
  while (!existsSync(base)) base = dirname(base)
  return base === '/' ? undefined : base
}

/**
 * The first directory on the way to `path` that may be entered but not read. Since 0.12 bubblewrap
 * cannot go through it, so it is replaced by one that holds only what the sandbox needs.
 */
function closedOnWay(path: string): string | undefined {
  let here = '/'
  for (const name of relative('/', dirname(path)).split(sep)) {
    here = join(here, name)
    if (!existsSync(here)) return undefined
    if (!isReadable(here)) return here
  }
  return undefined
}

function isReadable(directory: string): boolean {
  try {
    accessSync(directory, constants.R_OK)
    return true
  } catch {
    return false
  }
}

/** Makes the directories on the way, open to every account. */
function wayTo(path: string, roots: readonly string[]): string[] {
  const root = roots.filter((one) => isBelow(path, one)).sort((a, b) => b.length - a.length)[0]
  if (root === undefined) return []
  const args: string[] = []
  let here = root
  for (const name of relative(root, path).split(sep).slice(0, -1)) {
    here = join(here, name)
    args.push('--dir', here)
  }
  return args
}

function isBelow(path: string, directory: string): boolean {
  const way = relative(directory, path)
  return way !== '' && way !== '..' && !way.startsWith(`..${sep}`)
}

function entriesOf(directory: string, except: readonly string[] = []): string[] {
  const all = isReadable(directory) ? readdirSync(directory) : []
  const names = all.filter((name) => !except.includes(name))
  return names.slice(0, entriesMax).flatMap((name) => {
    const path = join(directory, name)
    const isLink = lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()
    return isLink ? ['--symlink', readlinkSync(path), path] : ['--ro-bind-try', path, path]
  })
}
