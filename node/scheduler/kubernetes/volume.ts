// Manages the files through which pods reach their tasks on the shared volume:
//   .pods/<tag>/job.sh       the script, with the command and the environment
//   .pods/<tag>/<position>   a link to the task's directory, which the pod of that index mounts
//   .pods/<tag>/finished/    where that link leads once the task must no longer start
//
// Invariant: no pod can write to a directory on the way to any mount. The kubelet follows links in
// a subPath, so a task could otherwise direct a later pod to any part of the volume.

import { existsSync, realpathSync } from 'node:fs'
import { chmod, chown, mkdir, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { isAbsolute, join, relative } from 'node:path'
import type { BatchShell } from '../batch/dialect.ts'
import { requireSuccess } from '../batch/shell.ts'
import type { Submission } from '../driver.ts'

interface PodUser {
  readonly uid: number
  readonly gid: number
}

const nobody = 65_534

/** Pods run as the daemon's user, so that each can access the other's files, but never as root. */
export function podUser(): PodUser {
  const [uid = 0, gid = 0] = [process.getuid?.(), process.getgid?.()]
  return uid === 0 ? { uid: nobody, gid: nobody } : { uid, gid }
}

/** Returns the directory of a tranche's files, relative to the volume. */
export function podFilesOf(tag: string): string {
  return `.pods/${tag}`
}

/** Returns the path relative to the volume, or undefined unless it is below the volume's root. */
export function subPathOf(volumePath: string, path: string): string | undefined {
  const below = relative(realPathOf(volumePath), realPathOf(path))
  const isOutside = below === '' || below.split('/')[0] === '..' || isAbsolute(below)
  return isOutside ? undefined : below
}

function realPathOf(path: string): string {
  return existsSync(path) ? realpathSync(path) : path
}

/** Returns why pods cannot mount the directories of a submission. */
export function checkMounts(volumePath: string, submission: Submission): string | undefined {
  const directories = submission.tasks.map(({ directory }) => directory)
  const readOnly = submission.readOnly ?? []
  const outside = [...directories, ...readOnly].find((path) => !subPathOf(volumePath, path))
  if (outside !== undefined) {
    return `pods cannot access ${outside}: it is not below scheduler.volume_path (${volumePath})`
  }
  const overlapping = readOnly.find((path) =>
    directories.some((one) => `${path}/`.startsWith(`${one}/`) || one.startsWith(`${path}/`)),
  )
  return overlapping && `cannot mount ${overlapping} read-only: it overlaps a task directory`
}

/** Writes the script and the links. Can be repeated, even if pods of the tranche already run. */
export async function writePodFiles(
  shell: BatchShell,
  { volumePath, submission, script }: PodFiles,
  signal: AbortSignal,
): Promise<void> {
  const { tag, tasks } = submission
  const directory = join(volumePath, podFilesOf(tag))
  const path = join(directory, 'job.sh')
  if (existsSync(path)) return
  await rm(directory, { recursive: true, force: true })
  // A kubelet whose root is mapped to nobody on NFS must be able to pass through.
  await mkdir(join(directory, 'finished'), { recursive: true })
  for (const one of ['..', '.']) await chmod(join(directory, one), 0o711)
  await chmod(join(directory, 'finished'), 0o555)
  for (const [position, task] of tasks.entries()) {
    const target = `../../${subPathOf(volumePath, task.directory)}`
    await symlink(target, join(directory, String(position)))
  }
  await writeFile(`${path}.new`, script, { mode: 0o400, flush: true })
  const { uid, gid } = podUser()
  if (uid !== process.getuid?.()) {
    await chown(`${path}.new`, uid, gid)
    const directories = tasks.map((task) => task.directory).filter((one) => existsSync(one))
    const argv = ['/bin/chown', '-hR', `${uid}:${gid}`, ...directories]
    if (directories.length > 0) requireSuccess('chown', await shell.run({ argv }, signal))
  }
  await rename(`${path}.new`, path)
}

interface PodFiles {
  readonly volumePath: string
  readonly submission: Submission
  readonly script: string
}

/**
 * Directs later pods of these positions to an empty, read-only directory, where they exit at once.
 * A Job cannot skip an index, and a pod whose task directory was removed would never start.
 */
export async function retireLinks(
  volumePath: string,
  tag: string,
  positions: readonly number[],
): Promise<void> {
  const directory = join(volumePath, podFilesOf(tag))
  if (!existsSync(directory)) return
  for (const position of positions) {
    const path = join(directory, String(position))
    await rm(`${path}.new`, { force: true })
    await symlink('finished', `${path}.new`)
    await rename(`${path}.new`, path)
  }
}

export async function removePodFiles(volumePath: string, tag: string): Promise<void> {
  await rm(join(volumePath, podFilesOf(tag)), { recursive: true, force: true })
}
