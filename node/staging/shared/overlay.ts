// [STAGE-13] Reads the directory of a task that is the upper layer over a shared input tree.
//
// Invariant: only the kernel interprets whiteouts and opaque directories. The daemon reads the
// merged directory through a mount, so it finds exactly what the task has left.

import { spawn } from 'node:child_process'
import { mkdtemp, readFile, readlink, realpath, statfs, type FileHandle } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { clock } from '../../system/clock.ts'
import { Failure } from '../../system/failure.ts'
import { mountInfoSuffix, overlayArguments } from '../../system/overlay-mount.ts'
import { openRoot, pathOf } from '../confined.ts'
import { removeTree } from '../removal.ts'
import { filesName, type SharedTree } from './tree-record.ts'

const mountTimeoutMs = 60_000
/** OVERLAYFS_SUPER_MAGIC in statfs(2). */
const overlayType = 0x794c7630

/**
 * Returns the merged directory in the mount of a running task, or undefined if there is none. For
 * each second mount of an upper directory the kernel logs a warning, or it refuses the mount.
 */
export async function openTaskMount(
  tree: Required<SharedTree>,
  upper: string,
): Promise<FileHandle | undefined> {
  let merged: FileHandle | undefined
  try {
    const info = await readFile(join(tree.work, basename(upper) + mountInfoSuffix), 'utf8')
    const holder = `/proc/${Number((JSON.parse(info) as Record<string, unknown>)['child-pid'])}`
    merged = await openRoot(`${holder}/cwd`)
    // The ID may have passed to another process. No task has one in the daemon's PID namespace.
    const isTasks =
      (await readlink(`${holder}/ns/pid`)) === (await readlink('/proc/self/ns/pid')) &&
      (await readlink(pathOf(merged))) === (await realpath(upper)) &&
      (await statfs(pathOf(merged))).type === overlayType
    if (isTasks) return merged
  } catch {
    // The task has not started, or has ended.
  }
  await merged?.close()
  return undefined
}

/**
 * Calls `read` with the merged directory of a task, in a new mount.
 *
 * @throws Failure `overlay`
 */
export async function withMerged<T>(
  tree: Required<SharedTree>,
  upper: string,
  read: (merged: FileHandle) => Promise<T>,
): Promise<T> {
  // A mount empties its work directory, so it must not share that of the task.
  const work = await mkdtemp(join(tree.work, 'read-'))
  const [program, ...args] = overlayArguments({ lower: join(tree.path, filesName), upper, work })
  const holder = spawn(program!, [...args, '/bin/sh', '-c', 'echo $$; read -r line'], {
    cwd: '/',
    env: { PATH: process.env['PATH'] },
    detached: true,
  })
  let errors = ''
  holder.stderr.on('data', (bytes: Buffer) => (errors = (errors + bytes.toString()).slice(-300)))
  holder.on('error', (error) => (errors = error.message))
  holder.stdin.on('error', () => undefined)
  const closed = new Promise<undefined>((resolve) => holder.once('close', () => resolve(undefined)))
  const timer = clock.after(mountTimeoutMs, () => holder.kill('SIGKILL'))
  try {
    const printed = new Promise<Buffer>((resolve) => holder.stdout.once('data', resolve))
    const pid = await Promise.race([printed, closed])
    timer.stop()
    await using merged = pid && (await openRoot(`/proc/${Number(pid.toString())}/cwd`))
    // The upper directory alone would look as if the task had deleted its inputs.
    if (!merged || (await statfs(pathOf(merged))).type !== overlayType) {
      throw new Failure('overlay', `cannot mount the overlay of ${upper}: ${errors.trim()}`)
    }
    return await read(merged)
  } finally {
    holder.stdin.end()
    await closed
    await using parent = await openRoot(tree.work)
    await removeTree(parent, basename(work))
  }
}
