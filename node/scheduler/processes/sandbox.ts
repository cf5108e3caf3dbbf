// Builds the arguments that run a task of the embedded executor in a bubblewrap (bwrap) sandbox
// and, with setpriv, as another account.
//
// A sandboxed task sees the system read-only; its own directory, writable and optionally at a
// second path; and a private on-disk `/tmp` that is removed with that directory. It cannot see home
// directories, the daemon's files, or the directories and processes of other tasks. The `system`
// view also hides all other file systems, and with them any key backups. The task has no
// capabilities and cannot gain any. A task that runs as root cannot see the system's sockets.
// Network access is allowed unless it is disabled.
//
// Only options of bubblewrap 0.4.0 are used. bubblewrap creates directories with mode 0755, and
// must start with SIGTERM ignored, because that signal is meant for the task (signal-shield.ts).

import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  readdirSync,
  readlinkSync,
  realpathSync,
} from 'node:fs'
import { basename, dirname, join, normalize, relative, sep } from 'node:path'
import { systemDirectories, systemDirectoryNames } from '../../../protocol/rules/jobs/roots.ts'
import { messageOf } from '../../system/failure.ts'
import {
  SchedulerFailure,
  type LocalAccount,
  type Submission,
  type TaskImage,
  type TaskMount,
} from '../driver.ts'
import { unmergedDirectories } from '../system-entry.ts'
import { run } from './exec.ts'
import { changeRootArguments } from './image-entry.ts'
import { imageMounts } from './image-mounts.ts'
import { aliasError, inputLinkError, withoutHostLinks } from './mount-aliases.ts'
import { mountArguments, outerMounts, ownerMounts, taskMounts } from './root-mounts.ts'
import { bubblewrapWith, sandboxHome } from './sandbox-writes.ts'
import { noRestoreToolMessage, restoringArguments } from './signal-shield.ts'
import { accountArguments } from './switch-account.ts'
import { expandingArguments } from './task-variables.ts'

export interface SandboxOptions {
  /** Directories to hide from tasks, such as the daemon's data directory. */
  readonly hide: readonly string[]
  /** Paths below hidden directories that tasks can still read. */
  readonly show: readonly string[]
  /** `system` exposes only the operating system, installed software and `show`. Default: `all`. */
  readonly view?: 'system' | 'all'
  /** Additional directories and files to hide, which may change while the daemon runs. */
  readonly hideNow?: () => readonly string[]
  readonly network: boolean
  /** Command prefix, for example to set limits that apply only inside the sandbox. */
  readonly before?: readonly string[]
  /** Command prefix that restores the default SIGTERM action. Set by `openSandbox`. */
  readonly restore?: readonly string[]
  /** Whether `restore` is an env(1) that can also restore variables. Set by `openSandbox`. */
  readonly expandsVariables?: boolean
  /** Command prefix that enters an image. Set by `openSandbox` if it works. */
  readonly changeRoot?: readonly string[]
}

interface Sandboxed {
  readonly directory: string
  readonly seenAt?: string | undefined
  readonly account?: LocalAccount | undefined
  readonly readOnly?: readonly string[] | undefined
  readonly roots?: readonly TaskMount[] | undefined
  readonly home?: string | undefined
  readonly image?: TaskImage | undefined
}

/** The path in the sandbox at which a task's image is mounted. */
export const sandboxImageRoot = '/.gridnode-image'

const hiddenAlways = ['/home', '/root', '/var/tmp']
/**
 * The services behind these sockets trust a root process even without capabilities; the service
 * manager would start any program for it. Name resolution files remain visible.
 */
const hiddenFromRoot = '/run'
const shownToRoot = ['stub-resolv.conf', 'resolv.conf']
  .map((name) => `/run/systemd/resolve/${name}`)
  .concat('/run/NetworkManager/resolv.conf', '/run/resolvconf')
/** The `system` view also includes the common installation roots of software. */
const systemView = [
  ...systemDirectoryNames.map((name) => `/${name}`),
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
/** Parts of /var that programs read: user lookups, font and TeX caches, package databases. */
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
/** Maximum number of entries that are exposed when a directory is replaced by a copy. */
const entriesMax = 1_024

/** Subdirectory of the task directory that is mounted as /tmp. */
export const temporaryName = join('.gridnode', 'tmp')

interface OpenedSandbox {
  readonly sandbox?: SandboxOptions
  /** With `auto`: the reason why bubblewrap does not work although it is installed. */
  readonly error?: string
}

/**
 * Sets up the sandbox if it is configured. With `auto`, it is used only if it works.
 *
 * @throws SchedulerFailure `missing` if a required sandbox does not work
 */
export async function openSandbox(
  config: ({ readonly kind: 'auto' | 'bubblewrap' } & SandboxOptions) | undefined,
): Promise<OpenedSandbox> {
  if (!config) return {}
  const isInstalled = (await commandError(['sh', '-c', 'command -v bwrap'])) === undefined
  const opened = isInstalled ? await probe(config) : {}
  if (opened.sandbox || config.kind === 'auto') return opened
  throw new SchedulerFailure(
    'missing',
    `cannot use the sandbox: ${opened.error ?? 'bwrap is not in the PATH'}; install ` +
      'bubblewrap, or set scheduler.sandbox = "none"',
  )
}

/** Tests the sandbox by running a command with the same options as a task. */
async function probe(options: SandboxOptions): Promise<OpenedSandbox> {
  const empty = [...bubblewrapArguments(options, {}), ...initArguments]
  const error = await commandError([...empty, 'true'])
  if (error !== undefined) return { error }
  for (const restore of restoringArguments(['TERM'])) {
    const works = (await commandError([...empty, ...restore, 'true'])) === undefined
    if (!works) continue
    const expandsVariables = restore[0] === 'env' && (await canExpand(restore))
    return { sandbox: { ...options, restore, expandsVariables, ...(await probeChangeRoot(empty)) } }
  }
  return { error: noRestoreToolMessage }
}

/** Returns whether env(1) expands a variable into one argument, without interpreting its value. */
async function canExpand(env: readonly string[]): Promise<boolean> {
  const value = ` a 'b' "c" \\n\n#\${d}`
  const check = ['sh', '-c', '[ "$A" = "$1" ] && [ -z "$B" ]', 'sh', value]
  const argv = ['env', `B=A=${value}`, ...env, ...expandingArguments(['B']), ...check]
  return (await commandError(argv)) === undefined
}

/** Returns the first program that can change the root directory inside the sandbox. */
async function probeChangeRoot(
  sandbox: readonly string[],
): Promise<Pick<SandboxOptions, 'changeRoot'>> {
  for (const changeRoot of changeRootArguments) {
    const error = await commandError([...sandbox, ...changeRoot, '/', '/', 'true'])
    if (error === undefined) return { changeRoot }
  }
  return {}
}

async function commandError(argv: readonly string[]): Promise<string | undefined> {
  try {
    const { code, stderr } = await run(argv, { timeoutMs: 10_000 })
    return code === 0 ? undefined : `bwrap exited with code ${code}: ${stderr.trim().slice(0, 200)}`
  } catch (error) {
    return messageOf(error)
  }
}

/**
 * Returns the reason why a task directory cannot be mounted at this path, or undefined if it can.
 */
export function checkSeenAt(seenAt: string): string | undefined {
  const path = normalize(seenAt)
  if (path === '/' || systemDirectories.test(path)) {
    return `invalid working directory ${seenAt}: it is a system directory`
  }
  return undefined
}

/** Returns an error if a symbolic link of this machine or the job would misplace a task's mount. */
export function checkMounts(
  { hide, hideNow }: SandboxOptions,
  { seenAt, roots = [], image, readOnly = [], tasks, inputTree }: Submission,
): string | undefined {
  if (seenAt === undefined) return undefined
  const own = image ? [] : roots.filter(({ kind }) => kind !== 'original')
  const mounts = taskMounts(normalize(seenAt), own)
  const empty = ['/tmp', ...hiddenAlways, ...hide, ...(hideNow?.() ?? [])]
  const trees = [...tasks, ...(inputTree ? [{ directory: inputTree.files }] : [])]
  return (
    (image ? undefined : aliasError(mounts, empty)) ??
    trees.map(({ directory }) => inputLinkError(mounts, directory, readOnly)).find(Boolean)
  )
}

/** Returns an error if one of the directories would expose a directory that the sandbox hides. */
export function checkReadOnly(
  { hide, hideNow }: SandboxOptions,
  readOnly: readonly string[],
): string | undefined {
  const hidden = [...hide, ...(hideNow?.() ?? [])].flatMap((path) =>
    existsSync(path) ? [realpathSync(path)] : [],
  )
  const exposing = readOnly.find((one) => hidden.some((path) => path === one || isBelow(path, one)))
  return exposing && `cannot show ${exposing} to a task: it contains files of the daemon`
}

/** Name of the sandbox's init process, which is not part of the task. */
export const firstProcess = 'gridnode-first'

/**
 * Init process that waits for the command. No process waits for bubblewrap's own init, so the
 * task's CPU time would be lost with it. Shell messages about signals are discarded.
 */
const initArguments = [
  '--as-pid-1',
  '--',
  '/bin/sh',
  '-c',
  'trap : INT; exec 3>&2 2>/dev/null; (exec "$@" 2>&3 3>&-); exit $?',
  firstProcess,
]

/**
 * Returns the argument prefix that runs a command in the sandbox. The caller ignores SIGTERM, and
 * begins the command with `options.restore`.
 */
export function sandboxArguments(options: SandboxOptions, task: Sandboxed): string[] {
  const retainedCapabilities = task.account
    ? ['--cap-add', 'CAP_SETUID', '--cap-add', 'CAP_SETGID']
    : []
  return [
    ...bubblewrapArguments(options, task),
    ...retainedCapabilities,
    ...initArguments,
    ...accountArguments(task.account),
    ...(options.before ?? []),
  ]
}

/**
 * Returns the prefix that changes to the task directory and opens its streams with the privileges
 * of the task's account. Other users may not have access to the directory, and the task may have
 * replaced the streams with symbolic links.
 */
export function streamArguments({ account, directory, seenAt, image }: Sandboxed): string[] {
  if (!account) return []
  const script = 'cd "$1" && shift && exec "$@" >>.gridnode/stdout 2>>.gridnode/stderr'
  return ['sh', '-c', script, 'gridnode-streams', image ? directory : (seenAt ?? directory)]
}

function bubblewrapArguments(options: SandboxOptions, task: Partial<Sandboxed>): string[] {
  const { directory, image } = task
  // With an image, these are mounted only inside it.
  const { seenAt, readOnly = [] } = image ? {} : task
  // Directories below /tmp or another hidden directory are hidden along with it.
  const isRoot = process.getuid?.() === 0 && !task.account
  const fromRoot = isRoot ? [hiddenFromRoot] : []
  // A task in an image sees nothing else. Mounts that the wrappers do not need only slow its start.
  const isSystem = options.view === 'system' || image !== undefined
  const top = readdirSync('/', { withFileTypes: true })
  const topDirectories = top.filter((entry) => entry.isDirectory()).map(({ name }) => `/${name}`)
  // Top-level symbolic links, such as /home to /usr/home, reveal nothing by themselves.
  const foreign = !isSystem
    ? []
    : topDirectories.filter((path) => path !== '/tmp' && !systemView.includes(path))
  const foreignFiles = isSystem ? top.filter((entry) => entry.isFile()) : []
  const all = [
    ...new Set([
      ...hiddenAlways,
      ...fromRoot,
      ...foreign,
      ...options.hide,
      ...(options.hideNow?.() ?? []),
    ]),
  ].filter((path) => existsSync(path))
  const shown = [...(isSystem && !image ? systemState : []), ...options.show]
  // A path in `show` may contain the data directory or a backup.
  const covered = all.filter(
    (path) =>
      !foreign.includes(path) &&
      !hiddenAlways.includes(path) &&
      shown.some((one) => isBelow(path, one)),
  )
  const hidden = all.filter((path) => !['/tmp', ...all].some((other) => isBelow(path, other)))
  const ownRoots = task.roots?.filter(({ kind }) => kind !== 'original')
  const empty = ['/tmp', ...hidden]
  const seen =
    seenAt === undefined ? [] : withoutHostLinks(taskMounts(normalize(seenAt), ownRoots), empty)
  const outer = outerMounts(seen)
  const mountPoints = directory === undefined ? [] : [directory, ...outer.map(({ path }) => path)]
  const closed = [...hidden, ...mountPoints, ...readOnly].flatMap((path) =>
    empty.some((one) => isBelow(path, one)) ? [] : (unreadableAncestor(path) ?? []),
  )
  const missing = mountPoints.flatMap((path) => baseToRebuild(path, empty) ?? [])
  // A file or link cannot be mounted over an entry of the host.
  const leaves = outer.filter((one) => one.isFile || one.kind === 'link').map(({ path }) => path)
  const replaced = leaves.filter((path) => !empty.some((one) => isBelow(path, one)))
  missing.push(...replaced.map(dirname).filter((path) => path !== '/' && existsSync(path)))
  const leavesIn = (parent: string): string[] =>
    leaves.filter((path) => dirname(path) === parent).map((path) => basename(path))
  const rebuilt = [...new Set([...closed, ...missing])].sort((a, b) => a.length - b.length)
  // The sandbox's root is an empty file system, so a top-level directory is hidden without a mount.
  const blank = hidden.filter((path) => topDirectories.includes(path))
  const omitted = [...blank, '/dev', '/proc', '/sys', '/tmp', ...(image ? ['/boot'] : [])]
  // bubblewrap rereads the mount table for every bind, and /sys adds the most entries to it. It is
  // therefore mounted last, unless another mount is inside it.
  const sys = readable(image || blank.includes('/sys') ? [] : ['/sys'])
  const isSysNeeded = [...all, ...shown, ...readOnly].some((path) => leadsInto(path, ['/sys']))
  const roots = ['/', ...empty, ...rebuilt, ...covered]
  const isNested = (path: string): boolean => mountPoints.some((one) => isBelow(path, one))
  const inputs = (paths: readonly string[]): string[] =>
    paths.flatMap((path) => [...parentArguments(path, roots), '--ro-bind', path, path])
  const unmerged = unmergedDirectories(task.roots)
  const mounts = [
    ...(image
      ? ['/dev', '/proc'].flatMap((path) => ['--symlink', `${sandboxImageRoot}${path}`, path])
      : ['--dev', '/dev', '--proc', '/proc']),
    ...entriesOf('/', [
      ...omitted.map((path) => path.slice(1)),
      ...foreignFiles.map(({ name }) => name),
      ...leavesIn('/'),
      ...unmerged.map((path) => path.slice(1)),
    ]),
    ...unmerged.flatMap((path) => ['--ro-bind', existsSync(path) ? path : '/lib', path]),
    ...(isSysNeeded ? sys : []),
    // These must precede the hidden paths, which they would otherwise expose.
    ...rebuilt.flatMap((path) => ['--tmpfs', path, ...entriesOf(path, leavesIn(path))]),
    ...blank.filter((path) => !leaves.includes(path)).flatMap((path) => ['--dir', path]),
    ...hidden.filter((path) => !leadsInto(path, blank)).flatMap(hiding),
    ...(foreign.includes('/var') ? ['--tmpfs', '/var/tmp', '--symlink', '/run', '/var/run'] : []),
    ...readable(isRoot ? shownToRoot : []),
    ...shown
      .filter((path) => !inTmp(path) && existsSync(path))
      .flatMap((path) => [...parentArguments(path, roots), ...readable([path])]),
    ...(directory === undefined || image
      ? ['--tmpfs', '/tmp']
      : ['--bind', join(directory, temporaryName), '/tmp']),
    // These must follow the task's own /tmp, which would otherwise cover them.
    ...readable(options.show.filter(inTmp)),
    ...covered.flatMap(hiding),
    ...readable(shown.filter((one) => covered.some((path) => isBelow(one, path)))),
    ...inputs(readOnly.filter((path) => !isNested(path))),
    ...(directory === undefined
      ? []
      : [
          ...parentArguments(directory, roots),
          '--bind',
          directory,
          directory,
          ...seen.flatMap((one) => [
            ...(outer.includes(one) ? parentArguments(one.path, roots) : []),
            ...mountArguments(one, directory),
          ]),
        ]),
    // These must follow the task's directory, which would otherwise cover them.
    ...inputs(readOnly.filter(isNested)),
    ...(image && directory !== undefined
      ? imageMounts({ ...task, image, directory }, { root: sandboxImageRoot, isSandboxed: true })
      : []),
    ...(directory !== undefined && task.roots && !image ? ownerMounts(directory, all) : []),
    ...(isSysNeeded ? [] : sys),
  ]
  return [
    ...bubblewrapWith(mounts, task),
    '--die-with-parent',
    '--unshare-pid',
    '--unshare-ipc',
    '--cap-drop',
    'ALL',
    ...(options.network ? [] : ['--unshare-net']),
    ...(directory === undefined || task.account ? [] : ['--chdir', seenAt ?? directory]),
    '--setenv',
    'HOME',
    sandboxHome(task),
    '--setenv',
    'TMPDIR',
    '/tmp',
  ]
}

function hiding(path: string): string[] {
  const isFile = lstatSync(path, { throwIfNoEntry: false })?.isFile()
  return isFile ? ['--ro-bind', '/dev/null', path] : ['--tmpfs', path]
}

function readable(paths: readonly string[]): string[] {
  return paths.flatMap((path) => ['--ro-bind-try', path, path])
}

/** Returns whether the path, with symbolic links resolved, is in one of the directories. */
function leadsInto(path: string, directories: readonly string[]): boolean {
  try {
    const real = `${realpathSync.native(path)}/`
    return directories.some((one) => real.startsWith(`${one}/`))
  } catch {
    return false
  }
}

function inTmp(path: string): boolean {
  return isBelow(normalize(path), '/tmp')
}

/**
 * Returns the directory that must be replaced by a copy so that `path` can be created. bubblewrap
 * can create directories only in its own file systems, so for a nonexistent `path` this is its
 * nearest existing ancestor.
 */
function baseToRebuild(path: string, empty: readonly string[]): string | undefined {
  if (empty.some((one) => isBelow(path, one)) || existsSync(path)) return undefined
  let base = dirname(path)
  while (!existsSync(base)) base = dirname(base)
  return base === '/' ? undefined : base
}

/**
 * Returns the first ancestor of `path` that is searchable but not readable. Since 0.12, bubblewrap
 * cannot traverse it, so it is replaced by a directory with only the entries that the sandbox
 * needs.
 */
function unreadableAncestor(path: string): string | undefined {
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

/**
 * Returns the arguments that create the parent directories of `path`, accessible to all accounts.
 */
function parentArguments(path: string, roots: readonly string[]): string[] {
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
  const subpath = relative(directory, path)
  return subpath !== '' && subpath !== '..' && !subpath.startsWith(`..${sep}`)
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
