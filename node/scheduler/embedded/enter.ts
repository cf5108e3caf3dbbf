// Starts a process beside a running task of the embedded executor, in the task's directory and with
// its environment. Where there is a sandbox, the process runs inside it, under the task's account,
// and ends with the task.

import { existsSync, readlinkSync } from 'node:fs'
import { ok, refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { clock } from '../../system/clock.ts'
import type { ControlRefusal, Entered } from '../driver.ts'
import { readDescendants, readProcess } from '../processes/process-table.ts'
import type { SandboxOptions } from '../processes/sandbox.ts'
import { accountArguments } from '../processes/switch-account.ts'
import { renamedForSandbox } from '../processes/task-variables.ts'
import { taskEnvironment } from '../tranche-store.ts'
import { startedBy } from './control.ts'
import type { Task } from './queue.ts'

/** How long the start of a sandbox is waited for. */
const beginningMs = 8_000
const lookMs = 20

/**
 * Finds the user namespace to enter. Without root, bubblewrap makes the sandbox in one user
 * namespace, and starts the task in another one below it, which may not enter the other namespaces
 * of the first. No process is left in the first one. So the kernel is asked for it (NS_GET_USERNS,
 * ioctl_ns(2)), and nsenter(1) enters it.
 */
const enterOwner = `use Fcntl;
open(my $ipc, "<", "/proc/" . shift() . "/ns/ipc") or die "$!\\n";
my $fd = ioctl($ipc, 0xb701, 0) or die "its user namespace: $!\\n";
open(my $owner, "<&=", int($fd)) or die "$!\\n";
fcntl($owner, F_SETFD, 0) or die "$!\\n";
exec("nsenter", "--user=/proc/self/fd/" . int($fd), "--preserve-credentials", @ARGV);`

/** @param inherited variables that all tasks of this executor inherit */
export async function enterTask(
  task: Task,
  inherited: Readonly<Record<string, string>>,
  sandbox: SandboxOptions | undefined,
  signal: AbortSignal,
): Promise<Outcome<Entered, ControlRefusal>> {
  const {
    directory,
    tranche: { submission },
  } = task
  await startedBy(task)
  if (!runs(task)) return refuse({ reason: 'state', words: 'the task does not run now' })
  const own = taskEnvironment(submission, task.taskIndex)
  if (!sandbox) return ok({ prefix: [], environment: { ...inherited, ...own }, cwd: directory })
  const inside = await insideOf(task, signal)
  // The task has ended, and its supervisor may run another one.
  if (inside === undefined || existsSync(`${task.base}.end`)) {
    return refuse({ reason: 'state', words: 'the task is just beginning, or ending' })
  }
  const isRoot = process.getuid?.() === 0
  const drop = submission.account
    ? accountArguments(submission.account)
    : // As root, all capabilities are dropped before the command starts.
      [
        'setpriv',
        '--no-new-privs',
        '--inh-caps=-all',
        ...(isRoot ? ['--bounding-set=-all'] : []),
        '--',
      ]
  const { variables, prefix } = renamedForSandbox(own)
  const goThere = [
    'sh',
    '-c',
    'cd "$1" && shift && exec "$@"',
    'gridnode-enter',
    submission.seenAt ?? directory,
  ]
  return ok({
    prefix: [
      ...(isRoot ? ['nsenter'] : ['perl', '-e', enterOwner, String(inside)]),
      `--target=${inside}`,
      '--mount',
      '--pid',
      '--ipc',
      ...(sandbox.network ? [] : ['--net']),
      '--',
      ...(isRoot ? [] : ['nsenter', '--target=1', '--user', '--preserve-credentials', '--']),
      ...drop,
      ...goThere,
      ...prefix,
    ],
    environment: { ...inherited, ...variables, HOME: '/tmp', TMPDIR: '/tmp' },
    cwd: '/',
  })
}

function runs({ status, pid }: Task): boolean {
  return status.kind === 'running' && pid !== undefined
}

/** A process of the task that is in its sandbox. The first ones may not be there yet. */
async function insideOf(task: Task, signal: AbortSignal): Promise<number | undefined> {
  const untilMs = clock.monotonicMs() + beginningMs
  while (runs(task)) {
    const inside = firstInside(task.pid!)
    if (inside !== undefined || clock.monotonicMs() >= untilMs) return inside
    await clock.sleep(lookMs, signal)
  }
  return undefined
}

/** The oldest process of the task whose process ids are in another namespace than ours. */
function firstInside(supervisor: number): number | undefined {
  const ours = namespaceOf(process.pid)
  const inside = readDescendants(supervisor)
    .filter((pid) => {
      const theirs = namespaceOf(pid)
      return theirs !== undefined && theirs !== ours
    })
    .flatMap((pid) => readProcess(pid) ?? [])
    .sort((a, b) => a.born - b.born || a.pid - b.pid)
  // The first one waits for the command. Both are in the right place.
  return inside[0]?.pid
}

function namespaceOf(pid: number): string | undefined {
  try {
    return readlinkSync(`/proc/${pid}/ns/pid`)
  } catch {
    return undefined
  }
}
