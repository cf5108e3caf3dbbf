// Starts a process inside a running task of the embedded executor, in the task's directory and with
// its environment. If the task is sandboxed, the process runs in the sandbox as the task's account,
// and is terminated when the task finishes.
//
// Invariant: no program with capabilities is loaded from a file system that the task can change. A
// task under the daemon's account owns the root of its sandbox, and can replace the link /lib there.

import { existsSync, readlinkSync } from 'node:fs'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { clock } from '../../system/clock.ts'
import type { ControlRefusal, LocalAccount, TaskEntry } from '../driver.ts'
import { imageEntry } from '../processes/image-command.ts'
import { readDescendants, readProcess } from '../processes/process-table.ts'
import { sandboxHome } from '../processes/sandbox-writes.ts'
import type { SandboxOptions } from '../processes/sandbox.ts'
import { accountArguments } from '../processes/switch-account.ts'
import { isFirst } from '../processes/task-processes.ts'
import { renamedForSandbox } from '../processes/task-variables.ts'
import { systemPrefix } from '../system-entry.ts'
import { taskEnvironment } from '../tranche-store.ts'
import { ownerPrefix } from './as-owner.ts'
import { awaitProcesses } from './control.ts'
import type { Task } from './queue.ts'

/** Maximum time to wait for a sandbox to start. */
const sandboxStartTimeoutMs = 8_000
const pollMs = 20

/**
 * Perl program that enters the user namespace that owns the given namespace. Without root, the
 * sandbox is created in one user namespace and the task starts in a descendant, which cannot join
 * the other namespaces. No process need remain in the owner. The program therefore obtains it from
 * the kernel (NS_GET_USERNS, ioctl_ns(2)) and passes it to nsenter(1).
 */
const enterOwner = `use Fcntl;
open(my $namespace, "<", shift()) or die "$!\\n";
my $fd = ioctl($namespace, 0xb701, 0) or die "cannot get the user namespace: $!\\n";
open(my $owner, "<&=", int($fd)) or die "$!\\n";
fcntl($owner, F_SETFD, 0) or die "$!\\n";
exec("nsenter", "--user=/proc/self/fd/" . int($fd), "--preserve-credentials", @ARGV);`

/**
 * Perl program that makes its working directory the root, and runs a command without capabilities
 * (PR_CAPBSET_DROP, prctl(2)). Of the standard programs, none can do both without an exec in between.
 */
const confineRoot = `my $capability = 0;
$capability++ while syscall(${process.arch === 'arm64' ? 167 : 157}, 24, $capability, 0, 0, 0) == 0;
$capability > 0 && $! == 22 or die "cannot drop capabilities: $!\\n";
chroot(".") && chdir("/") or die "cannot enter the sandbox: $!\\n";
exec(@ARGV) or die "cannot start $ARGV[0]: $!\\n";`

/** @param inherited environment variables that all tasks of this executor inherit */
export async function enterTask(
  task: Task,
  inherited: Readonly<Record<string, string>>,
  sandbox: SandboxOptions | undefined,
  signal: AbortSignal,
): Promise<Outcome<TaskEntry, ControlRefusal>> {
  const {
    directory,
    tranche: { submission },
  } = task
  await awaitProcesses(task)
  if (!isRunning(task)) return refuse({ reason: 'state', words: 'the task is not running' })
  const own = taskEnvironment(submission, task.taskIndex)
  if (submission.asOwner) {
    const { variables, prefix } = ownerPrefix(submission, own)
    const { innerPrefix } = submission.asOwner
    return ok({ prefix, innerPrefix, environment: { ...inherited, ...variables }, cwd: directory })
  }
  const image = submission.image && imageEntry(submission, own, sandbox)
  const imagePart = image && { innerPrefix: image.prefix }
  if (!sandbox) {
    const environment = { ...inherited, ...(image?.variables ?? own) }
    return ok({ prefix: [], ...imagePart, environment, cwd: directory })
  }
  const inside = await insideOf(task, signal)
  // The task has finished, and its supervisor may be running another task.
  if (inside === undefined || existsSync(`${task.base}.end`)) {
    return refuse({ reason: 'state', words: 'the task is still starting or already finishing' })
  }
  const { variables, prefix } = image ? { ...image, prefix: [] } : renamedForSandbox(own)
  const changeDirectory = [
    'sh',
    '-c',
    'cd "$1" && shift && exec "$@"',
    'gridnode-enter',
    image ? directory : (submission.seenAt ?? directory),
  ]
  return ok({
    prefix: [...entryArguments(inside, submission.account), ...changeDirectory, ...prefix],
    innerPrefix: image?.prefix ?? systemPrefix(submission.roots),
    isolation: 'sandbox',
    environment: { ...inherited, ...variables, HOME: sandboxHome(submission), TMPDIR: '/tmp' },
    cwd: '/',
  })
}

/** Returns the prefix that joins the namespaces of the process `inside` and drops all privileges. */
function entryArguments(inside: number, account: LocalAccount | undefined): string[] {
  const join = ['nsenter', `--target=${inside}`, '--mount', '--pid', '--ipc']
  const hasNetwork = namespaceOf(inside, 'net') !== namespaceOf(process.pid, 'net')
  if (hasNetwork) join.push('--net')
  // The root of this sandbox belongs to root, not to the task.
  if (account) return [...join, '--', ...accountArguments(account)]
  // Without the variable, Perl warns about a locale that is not installed.
  const start = ['setpriv', '--no-new-privs', '--inh-caps=-all', '--', 'env', 'PERL_BADLANG=0']
  const perl = (program: string): string[] => [
    'perl',
    '-e',
    `delete $ENV{PERL_BADLANG}; ${program}`,
  ]
  if (process.getuid?.() === 0) {
    const hostRoot = ['--root=/', `--wd=/proc/${inside}/root`]
    return [...start, ...join, ...hostRoot, '--', ...perl(confineRoot)]
  }
  // nsenter joins the task's user namespace last, and the next exec then drops the capabilities.
  const own = [...join, '--user', '--preserve-credentials', '--']
  return [
    ...start,
    ...perl(enterOwner),
    `/proc/${inside}/ns/${hasNetwork ? 'net' : 'ipc'}`,
    '--',
    ...own,
  ]
}

function isRunning({ status, pid }: Task): boolean {
  return status.kind === 'running' && pid !== undefined
}

/** Waits until the task's sandbox is complete. */
async function insideOf(task: Task, signal: AbortSignal): Promise<number | undefined> {
  const untilMs = clock.monotonicMs() + sandboxStartTimeoutMs
  while (isRunning(task)) {
    const inside = firstInside(task.pid!)
    if (inside !== undefined || clock.monotonicMs() >= untilMs) return inside
    await clock.sleep(pollMs, signal)
  }
  return undefined
}

/**
 * Returns the init process of the task's sandbox. Until bubblewrap has started that program, its
 * namespaces still have the host's files.
 */
export function firstInside(supervisor: number): number | undefined {
  const own = namespaceOf(process.pid)
  const inside = readDescendants(supervisor)
    .filter((pid) => {
      const namespace = namespaceOf(pid)
      return namespace !== undefined && namespace !== own
    })
    .flatMap((pid) => readProcess(pid) ?? [])
    .sort((a, b) => a.born - b.born || a.pid - b.pid)
  const pid = inside[0]?.pid
  return pid !== undefined && isFirst(pid) ? pid : undefined
}

function namespaceOf(pid: number, kind = 'pid'): string | undefined {
  try {
    return readlinkSync(`/proc/${pid}/ns/${kind}`)
  } catch {
    return undefined
  }
}
