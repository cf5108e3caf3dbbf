// Manages task directories that belong to a job account, for a daemon that is not root and so
// cannot change the owner of a file. The account itself creates and deletes its files, through
// sudo. The daemon reads them through the account's group.
//
// Invariants: the daemon writes nothing below a task's directory, and reads there only through the
// workspace, which follows no link. Whatever might follow a link runs as the account.

import { chmod, chown, lstat, mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { TrancheId } from '../../protocol/base/ids.ts'
import { reservedName } from '../../protocol/rules/jobs/manifest.ts'
import type { LocalAccount } from '../scheduler/driver.ts'
import { run, type RunResult } from '../scheduler/processes/exec.ts'
import { ownEnvironment } from '../scheduler/processes/own-environment.ts'
import { sudoArguments, usesSudo } from '../scheduler/processes/switch-account.ts'
import type { Workspace } from '../staging/workspace.ts'
import { codeOf, Problem } from '../system/failure.ts'

const timeoutMs = 6 * 3_600_000
const directoriesAtOnce = 256

/** A task may have closed files to its group, or given them to another of its groups. */
const shareTree =
  'chmod -R u+rX,g+rX -- "$@"; find "$@" ! -gid "$(id -g)" ' + '-exec chgrp -h "$(id -g)" {} +; :'
const sharePaths = 'for path; do [ ! -h "$path" ] && chmod g+rX -- "$path" || break; done; :'
const empty =
  'chmod -R u+rwX -- "$@"; chmod 750 -- "$@" && chgrp "$(id -g)" -- "$@" && ' +
  'find "$@" -mindepth 1 -delete'

/** The name under which the daemon prepares the directories of a tranche. */
export function preparedName(tranche: TrancheId): TrancheId {
  return `${tranche}.in` as TrancheId
}

/** Adds the steps that only the owner of a task's directory can take. */
export function withJobAccounts(workspace: Workspace): Workspace {
  if (!usesSudo()) return workspace
  const sharing = async <T>(directory: string, read: () => Promise<T>): Promise<T> => {
    try {
      return await read()
    } catch (error) {
      if (codeOf(error) !== 'EACCES') throw error
      const own = join(directory, reservedName)
      await asOwner(directory, sharePaths, [directory, own, `${own}/stdout`, `${own}/stderr`])
      return read()
    }
  }
  return {
    ...workspace,
    async collect(directory, patterns, options) {
      await asOwner(directory, shareTree, [directory])
      return workspace.collect(directory, patterns, options)
    },
    async marker(directory, names) {
      await asOwner(directory, sharePaths, [directory, join(directory, reservedName)])
      return workspace.marker(directory, names)
    },
    peek: (directory, stream, range) =>
      sharing(directory, () => workspace.peek(directory, stream, range)),
    async look(directory, path, range) {
      const names = path.split('/').filter((name) => name !== '')
      const way = names.map((_, at) => join(directory, ...names.slice(0, at + 1)))
      // The workspace refuses such a path.
      if (!names.includes('..')) await asOwner(directory, sharePaths, [directory, ...way])
      return workspace.look(directory, path, range)
    },
    async removeTasks(tranche, tasks) {
      for (let at = 0; at < tasks.length; at += directoriesAtOnce) {
        const some = tasks
          .slice(at, at + directoriesAtOnce)
          .map((task) => workspace.directory(tranche, task))
        const owners = await Promise.all(some.map(jobAccountOf))
        const foreign = some.filter((_, index) => owners[index] !== undefined)
        if (foreign[0] !== undefined) await asOwner(foreign[0], empty, foreign)
      }
      await workspace.removeTasks(tranche, tasks)
      await workspace.removeTasks(preparedName(tranche), tasks)
    },
  }
}

/**
 * Has `prepare` write the directories of `tasks` under the prepared name, where no job account can
 * enter, and the account copy them to their place.
 *
 * @throws Problem `account`
 */
export async function copyAsAccount(
  workspace: Workspace,
  {
    tranche,
    tasks,
    account,
    signal,
  }: {
    readonly tranche: TrancheId
    readonly tasks: readonly number[]
    readonly account: LocalAccount
    readonly signal: AbortSignal
  },
  prepare: () => Promise<void>,
): Promise<void> {
  const from = dirname(workspace.directory(preparedName(tranche), 0))
  const to = dirname(workspace.directory(tranche, 0))
  // An earlier attempt may have left either copy.
  await workspace.removeTasks(tranche, tasks)
  await mkdir(from, { recursive: true, mode: 0o700 })
  await prepare()
  await chmod(dirname(to), 0o711)
  await mkdir(to, { recursive: true, mode: 0o700 })
  await chown(to, -1, account.gid)
  await chmod(to, 0o770)
  try {
    const script = `tar -C "$0" --format=posix --mode=g+rX -cf - ${tasks.join(' ')} | "$@"`
    const copied = await run(
      [
        'bash',
        '-o',
        'pipefail',
        '-c',
        script,
        from,
        ...sudoArguments(account.uid),
        'tar',
        '-C',
        to,
        '-xf',
        '-',
      ],
      { timeoutMs, signal, env: ownEnvironment(), cwd: '/' },
    )
    requireDone(copied, `${account.name} cannot create its task directories in ${to}`)
  } finally {
    await chmod(to, 0o750)
  }
  await workspace.removeTasks(preparedName(tranche), tasks)
}

/** Undefined if the directory is the daemon's own, or absent. */
async function jobAccountOf(directory: string): Promise<number | undefined> {
  const stats = await lstat(directory).catch(() => undefined)
  return stats?.isDirectory() && stats.uid !== process.getuid?.() ? stats.uid : undefined
}

async function asOwner(directory: string, script: string, paths: readonly string[]): Promise<void> {
  const uid = await jobAccountOf(directory)
  if (uid === undefined) return
  const result = await run([...sudoArguments(uid), 'sh', '-c', script, 'sh', ...paths], {
    timeoutMs,
    env: ownEnvironment(),
    cwd: '/',
  })
  requireDone(result, `cannot access ${directory} as its owner`)
}

function requireDone({ code, stderr }: RunResult, what: string): void {
  if (code !== 0) throw new Problem('account', `${what}: ${stderr.trim().slice(0, 300)}`)
}
