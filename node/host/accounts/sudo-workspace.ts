// Manages task directories that belong to a job account, for a daemon that is not root and so
// cannot change the owner of a file. The account itself creates and deletes its files, through
// sudo. The daemon reads them through the account's group.
//
// Invariants: the daemon writes nothing below a task's directory, and reads there only through the
// workspace, which never follows links. Any command that might follow a link runs as the account.

import { chmod, chown, lstat, mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { outsideDirectory, outsideFiles } from '../../../protocol/rules/jobs/data/outside-writes.ts'
import {
  directoryModeAt,
  epochUsOf,
  knownTimeOf,
  resultModeOf,
} from '../../../protocol/rules/jobs/file-attributes.ts'
import {
  originalModesName,
  reservedName,
  type Manifest,
} from '../../../protocol/rules/jobs/manifest.ts'
import { isInside, rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import { sharingFind } from '../../scheduler/batch/share-results.ts'
import type { LocalAccount } from '../../scheduler/driver.ts'
import {
  run,
  type RunOptions,
  type RunResult,
  type Streamable,
} from '../../scheduler/processes/exec.ts'
import { ownEnvironment } from '../../scheduler/processes/inherited-environment.ts'
import { sudoArguments, usesSudo } from '../../scheduler/processes/switch-account.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { codeOf, ignoring, Problem } from '../../system/failure.ts'
import { temporaryName } from '../../system/generation.ts'
import { readOwnFile } from '../files/own-file.ts'
import { inspectAsAccount } from './sudo-inspect.ts'

const timeoutMs = 6 * 3_600_000
const inspectMsMax = 60_000
const batchSize = 256

const originalsBytesMax = 64 * 1024 * 1024
/** A redirection would wait for a reader if the task has put a FIFO there. */
const appendOriginals = `{
  dd of="$1/${reservedName}/${originalModesName}" bs=64k oflag=append,nofollow,nonblock conv=notrunc \\
    status=none || cat >/dev/null
}`
/**
 * A task may have removed the group permissions of files, or assigned them to another of its
 * groups. Only such files are changed, because a change also sets the time that orders the results.
 * The first entry invalidates one that the job script has left incomplete.
 */
const shareTree = `chmod u+rx,g+rx -- "$1" && cd -- "$1" || exit 0
user=$(id -u) group=$(id -g)
chmod u+rwx,g+rx ${reservedName}
find ${reservedName} -mindepth 1 -maxdepth 1 ! -type l ! -path ${outsideDirectory} \\
  -exec chmod -R u+rwX,g+rX {} +
{
  printf '/\\0'
  find . ${sharingFind.skipOwn} -o ! -type l -uid "$user" \\( ${sharingFind.isClosed} -o ! -gid "$group" \\) \\
    ${sharingFind.record} -type d ! -perm -500 -exec chmod u+rx {} \\;
} | ${appendOriginals}
find . ! -type l ${sharingFind.isClosed} -exec chmod u+rX,g+rX {} +
find . -uid "$user" ! -gid "$group" -exec chgrp -h "$group" {} +; :`
const sharePaths = `top=$1
for path; do
  [ ! -h "$path" ] && [ -e "$path" ] || break
  find "$path" -maxdepth 0 ! -perm -040 -printf '%m 0 ' -exec printf '%s\\0' "\${path#"$top"/}" \\;
  find "$path" -maxdepth 0 \\( ! -perm -040 -o -type d ! -perm -010 \\) -exec chmod g+rX {} +
done | ${appendOriginals}; :`
/** The modes of the inputs are preserved. The task's directory keeps other accounts out. */
const extractTasks = `cd -- "$1" && shift && tar -xpf - && chmod 750 -- "$@" &&
for task; do set -- "$@" "$task/${reservedName}"; shift; done && chmod -R g+rX,o= -- "$@"`
const replaceFile = `umask 027 && rm -f -- "$2" &&
dd of="$2" bs=1M conv=excl status=none && mv -fT -- "$2" "$1"`
const empty =
  'chmod -R u+rwX -- "$@"; chmod 750 -- "$@" && chgrp "$(id -g)" -- "$@" && ' +
  'find "$@" -mindepth 1 -delete'

/** Returns the name under which the daemon prepares the directories of a tranche. */
export function preparedName(tranche: TrancheId): TrancheId {
  return `${tranche}.in` as TrancheId
}

/** Extends a workspace with the steps that only the owner of a task directory can perform. */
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
      // Most tasks leave nothing to share, and sudo would cost more than the rest of the collection.
      if (!(await workspace.isShared(directory)))
        await asOwner(directory, shareTree, [directory], { signal: options.signal })
      const restore = options.attributes ? await readOriginals(workspace, directory) : undefined
      return workspace.collect(directory, patterns, { ...options, restore })
    },
    async marker(directory, names) {
      if (!(await workspace.isShared(directory, { isShallow: true })))
        await asOwner(directory, sharePaths, [directory, join(directory, reservedName)])
      return workspace.marker(directory, names)
    },
    async replaceOwnFile(directory, name, input) {
      const isOwn = (await jobAccountOf(directory)) === undefined
      if (isOwn) await workspace.replaceOwnFile(directory, name, input)
      else {
        const path = join(directory, reservedName, name)
        await asOwner(directory, replaceFile, [path, temporaryName(path)], { input })
      }
    },
    peek: (directory, stream, range) =>
      sharing(directory, () => workspace.peek(directory, stream, range)),
    async inspect(directory, path, range) {
      if ((await jobAccountOf(directory)) === undefined)
        return workspace.inspect(directory, path, range)
      await asOwner(directory, sharePaths, [directory])
      const found = await workspace.inspect(directory, path, range).catch(ignoring('EACCES'))
      // A directory that the group can read but not search appears empty.
      if (found && (found.kind === 'file' || found.entries.length > 0)) return found
      return inspectAsAccount(path, range, (script, args) =>
        asOwner(directory, script, [directory, ...args], { timeoutMs: inspectMsMax }),
      )
    },
    async removeTasks(tranche, tasks) {
      for (let at = 0; at < tasks.length; at += batchSize) {
        const batch = tasks
          .slice(at, at + batchSize)
          .map((task) => workspace.directory(tranche, task))
        const owners = await Promise.all(batch.map(jobAccountOf))
        const foreign = batch.filter((_, index) => owners[index] !== undefined)
        if (foreign[0] !== undefined) await asOwner(foreign[0], empty, foreign)
      }
      await workspace.removeTasks(tranche, tasks)
      await workspace.removeTasks(preparedName(tranche), tasks)
    },
  }
}

/**
 * Calls `prepare` to write the directories of `tasks` under the prepared name, which no job account
 * can access, and then copies them to their destination as the account. `link` precedes the copy,
 * which sets the modes and times of the directories.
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
  link?: () => Promise<void>,
): Promise<void> {
  const from = dirname(workspace.directory(preparedName(tranche), 0))
  const to = dirname(workspace.directory(tranche, 0))
  // An earlier attempt may have left either copy behind.
  await workspace.removeTasks(tranche, tasks)
  await mkdir(from, { recursive: true, mode: 0o700 })
  await prepare()
  await chmod(dirname(to), 0o711)
  await mkdir(to, { recursive: true, mode: 0o700 })
  await chown(to, -1, account.gid)
  await chmod(to, 0o770)
  try {
    await link?.()
    const script = `tar -C "$0" --format=posix -cf - ${tasks.join(' ')} | "$@"`
    const copied = await run(
      [
        'bash',
        '-o',
        'pipefail',
        '-c',
        script,
        from,
        ...sudoArguments(account.uid),
        'sh',
        '-c',
        extractTasks,
        'sh',
        to,
        ...tasks.map(String),
      ],
      { timeoutMs, signal, env: ownEnvironment(), cwd: '/' },
    )
    requireSuccess(copied, `${account.name} cannot create its task directories in ${to}`)
  } finally {
    await chmod(to, 0o750)
  }
  await workspace.removeTasks(preparedName(tranche), tasks)
}

/** Lets the daemon delete a task's directory later, without its account. */
export async function allowRemoval(directory: string): Promise<void> {
  const script = 'find "$1" -type d -exec chmod u+rwx,g+rwx,-t {} + 2>/dev/null; :'
  if (usesSudo()) await asOwner(directory, script, [directory])
}

/** Returns a function that undoes the effect of sharing on a manifest, if there was any. */
async function readOriginals(
  workspace: Workspace,
  directory: string,
): Promise<((manifest: Manifest) => Manifest) | undefined> {
  const list = await readOwnFile(workspace, directory, {
    name: originalModesName,
    bytesMax: originalsBytesMax,
  })
  const originals = new Map<string, { readonly mode: number; readonly changedEpochMs: number }>()
  for (const entry of list.toString().split('\0')) {
    const [, mode, seconds, path] = /^([0-7]{1,4}) (\d+(?:\.\d+)?) (.+)$/s.exec(entry) ?? []
    const treePath = path?.startsWith(`${outsideFiles}/`)
      ? rootsDirectory + path.slice(outsideFiles.length)
      : path
    if (!treePath || isInside(treePath, reservedName)) continue
    originals.set(treePath, {
      mode: Number.parseInt(mode!, 8),
      changedEpochMs: Number(seconds) * 1e3,
    })
  }
  if (originals.size === 0) return undefined
  // An entry is outdated if the task has since changed bits that sharing does not set.
  const originalOf = ({ path, mode = 0 }: { readonly path: string; readonly mode?: number }) => {
    const original = originals.get(path)
    return original && ((original.mode ^ mode) & 0o027) === 0 ? original : undefined
  }
  return (manifest) => ({
    ...manifest,
    files: manifest.files.map((file) => {
      const original = file.mode === undefined ? undefined : originalOf(file)
      if (!original) return file
      const changedEpochUs = Math.max(epochUsOf(original.changedEpochMs), file.modifiedEpochUs ?? 0)
      return { ...file, ...resultModeOf(original.mode), changedEpochUs }
    }),
    directoryModes: (manifest.directoryModes ?? []).map((one) => ({
      ...directoryModeAt(one.path, originalOf(one)?.mode ?? one.actualMode ?? one.mode),
      ...knownTimeOf(one),
      ...(one.isSetgid && { isSetgid: true }),
    })),
  })
}

/** Returns the uid that owns the directory, or undefined if it is missing or the daemon's own. */
async function jobAccountOf(directory: string): Promise<number | undefined> {
  const stats = await lstat(directory).catch(() => undefined)
  return stats?.isDirectory() && stats.uid !== process.getuid?.() ? stats.uid : undefined
}

async function asOwner(
  directory: string,
  script: string,
  paths: readonly string[],
  options: Partial<Pick<RunOptions<Streamable>, 'signal' | 'timeoutMs' | 'input'>> = {},
): Promise<string> {
  const uid = await jobAccountOf(directory)
  if (uid === undefined) return ''
  const result = await run([...sudoArguments(uid), 'sh', '-c', script, 'sh', ...paths], {
    timeoutMs,
    ...options,
    env: ownEnvironment(),
    cwd: '/',
  })
  requireSuccess(result, `cannot access ${directory} as its owner`)
  return result.stdout
}

function requireSuccess({ code, stderr }: RunResult, message: string): void {
  if (code !== 0) throw new Problem('account', `${message}: ${stderr.trim().slice(0, 300)}`)
}
