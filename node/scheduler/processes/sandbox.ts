// Builds the arguments that run a task of the embedded executor in a bubblewrap (bwrap) sandbox
// and, with setpriv, as another account.
//
// A sandboxed task sees the system's software read-only (sandbox-view.ts); its own directory,
// writable and optionally at a second path; and a private on-disk `/tmp` that is removed with that
// directory. It cannot see the daemon's files or the processes of other tasks. It has no
// capabilities and cannot gain any. A guest also has a network of its own (guest-network.ts).
//
// Only options of bubblewrap 0.4.0 are used. bubblewrap creates directories with mode 0755, and
// must start with SIGTERM ignored, because that signal is meant for the task (signal-shield.ts).

import { normalize } from 'node:path'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { messageOf } from '../../system/failure.ts'
import { SchedulerFailure, type Submission } from '../driver.ts'
import { run } from './exec.ts'
import { networkFd, outboundStart } from './guest-network.ts'
import { changeRootArguments } from './image-entry.ts'
import { aliasError, inputLinkError } from './mount-aliases.ts'
import { taskMounts } from './root-mounts.ts'
import { sandboxMounts, type Sandboxed } from './sandbox-mounts.ts'
import { daemonPaths, outsideSoftware, realPathsOf, type ViewOptions } from './sandbox-view.ts'
import { bubblewrapWith, sandboxHome } from './sandbox-writes.ts'
import { noRestoreToolMessage, restoringArguments } from './signal-shield.ts'
import { accountArguments } from './switch-account.ts'
import { expandingArguments } from './task-variables.ts'

export interface SandboxOptions extends ViewOptions {
  /** Whether tasks may use the network. Those of the site's own users then share the host's. */
  readonly network: boolean
  /** Whether guests may connect to other machines. `openSandbox` clears it unless that works. */
  readonly outbound?: boolean
  /** Command prefix, for example to set limits that apply only inside the sandbox. */
  readonly before?: readonly string[]
  /** Command prefix that restores the default SIGTERM action. Set by `openSandbox`. */
  readonly restore?: readonly string[]
  /** Whether `restore` is an env(1) that can also restore variables. Set by `openSandbox`. */
  readonly expandsVariables?: boolean
  /** Command prefix that enters an image. Set by `openSandbox` if it works. */
  readonly changeRoot?: readonly string[]
}

export { temporaryName } from './sandbox-mounts.ts'

interface OpenedSandbox {
  readonly sandbox?: SandboxOptions
  /** With `auto`: the reason why bubblewrap does not work although it is installed. */
  readonly error?: string
  /** The reason why guests have no outbound connections although the options permit them. */
  readonly outboundError?: string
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
    const sandbox = { ...options, restore, expandsVariables, ...(await probeChangeRoot(empty)) }
    const outboundError = options.outbound ? await probeOutbound(empty) : undefined
    if (outboundError === undefined) return { sandbox }
    return { sandbox: { ...sandbox, outbound: false }, outboundError }
  }
  return { error: noRestoreToolMessage }
}

function probeOutbound([, ...sandbox]: readonly string[]): Promise<string | undefined> {
  const { prefix, options } = outboundStart(true)
  return commandError([...prefix, 'bwrap', ...options, ...sandbox, 'true'], 'the test')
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

async function commandError(argv: readonly string[], name = 'bwrap'): Promise<string | undefined> {
  try {
    const { code, stderr } = await run(argv, { timeoutMs: 10_000 })
    return code === 0
      ? undefined
      : `${name} exited with code ${code}: ${stderr.trim().slice(0, 200)}`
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
  options: SandboxOptions,
  { seenAt, roots = [], image, readOnly = [], tasks, inputTree }: Submission,
): string | undefined {
  if (seenAt === undefined) return undefined
  const own = image ? [] : roots.filter(({ kind }) => kind !== 'original')
  const mounts = taskMounts(normalize(seenAt), own)
  const empty = ['/tmp', ...outsideSoftware(), ...daemonPaths(options)]
  const trees = [...tasks, ...(inputTree ? [{ directory: inputTree.files }] : [])]
  return (
    (image ? undefined : aliasError(mounts, empty)) ??
    trees.map(({ directory }) => inputLinkError(mounts, directory, readOnly)).find(Boolean)
  )
}

/** Returns an error if one of the directories would expose a directory that the sandbox hides. */
export function checkReadOnly(
  options: SandboxOptions,
  readOnly: readonly string[],
): string | undefined {
  const hidden = realPathsOf(daemonPaths(options))
  const exposing = readOnly.find((one) => hidden.some((path) => isInside(path, one)))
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
  `trap : INT; exec 3>&2 2>/dev/null; (exec "$@" 2>&3 3>&- ${networkFd}>&-); exit $?`,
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
  const { directory, guest } = task
  const outbound = guest?.network === 'outbound' ? outboundStart() : undefined
  const isClosed = guest ? !outbound : !options.network
  return [
    ...(outbound?.prefix ?? []),
    ...bubblewrapWith(sandboxMounts(options, task), task),
    ...(outbound?.options ?? []),
    '--die-with-parent',
    '--unshare-pid',
    '--unshare-ipc',
    '--cap-drop',
    'ALL',
    ...(isClosed ? ['--unshare-net'] : []),
    ...(directory === undefined || task.account
      ? []
      : ['--chdir', (task.image ? undefined : task.seenAt) ?? directory]),
    '--setenv',
    'HOME',
    sandboxHome(task),
    '--setenv',
    'TMPDIR',
    '/tmp',
  ]
}
