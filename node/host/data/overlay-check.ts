// [STAGE-13] Tests whether overlays work in the job directory, and whether a task has met their one
// limit: rename(2) of a directory of the lower tree fails with EXDEV.

import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { lookupsBytesMax } from '../../../protocol/rules/jobs/data/lookups.ts'
import { reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { removeTree } from '../../data/cache-tree.ts'
import { commandFailure } from '../../data/unpack-sandbox.ts'
import { pathOf } from '../../staging/confined.ts'
import { withMerged } from '../../staging/shared/overlay.ts'
import { filesName, readTreeIndex, type SharedTree } from '../../staging/shared/tree-record.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { ignoreAbsent, messageOf } from '../../system/failure.ts'
import { withGeneration } from '../../system/generation.ts'
import type { Logger } from '../../system/logger.ts'
import { overlayArguments } from '../../system/overlay-mount.ts'
import { installRecorder, recorderPrefix } from '../lookups/recorder.ts'
import { readOwnFile } from '../own-file.ts'

export interface OverlaySupport {
  readonly mounts: boolean
  /** The recorder of lookups works, and so reports a failed rename. */
  readonly showsRenames: boolean
}

/** The recorder writes `failed NAME` to this file, and `copied NAME` when the source is removed. */
const renamesName = 'lookups-renames'
/** A file system without extended attributes fails at the second command. */
const probeScript = 'mv a b && mkdir a && echo >>kept'

/** Never rejects. */
export async function probeOverlays(
  jobsDirectory: string,
  logger: Pick<Logger, 'info'>,
): Promise<OverlaySupport> {
  const top = join(jobsDirectory, withGeneration('overlay-probe'))
  const [lower, upper, work] = [join(top, filesName), join(top, 'upper'), join(top, 'work')]
  const own = join(upper, reservedName)
  try {
    await removeTree(top)
    for (const path of [join(lower, 'a'), own, work]) {
      await mkdir(path, { recursive: true, mode: 0o700 })
    }
    for (const name of ['a/moved', 'kept']) await writeFile(join(lower, name), '')
    await installRecorder(upper)
    // The sandbox starts inside the namespace of the overlay.
    const sandbox = ['bwrap', '--dev-bind', '/', '/', '--unshare-pid', '--proc', '/proc', '--']
    const command = [...sandbox, ...recorderPrefix, '/bin/sh', '-c', probeScript]
    const error = await commandFailure([...overlayArguments({ lower, upper, work }), ...command])
    if (error !== undefined) throw new Error(error)
    const names = await withMerged({ path: top, work: top }, upper, async (merged) => [
      ...(await readdir(join(pathOf(merged), 'a'))).map((name) => `a/${name}`),
      ...(await readdir(join(pathOf(merged), 'b'))),
    ])
    if (names.join() !== 'moved') throw new Error(`a moved directory left ${names.join(', ')}`)
    const renames = await readFile(join(own, renamesName), 'utf8').catch(ignoreAbsent)
    const showsRenames = renames === 'failed a\ncopied a\n'
    if (!showsRenames) logger.info('without a usable recorder, only flat input trees get overlays')
    return { mounts: true, showsRenames }
  } catch (error) {
    logger.info('overlays are unavailable; tasks copy their inputs', { why: messageOf(error) })
    return { mounts: false, showsRenames: false }
  } finally {
    await removeTree(top).catch(() => undefined)
  }
}

/**
 * Returns the name of a directory that the task could not rename, and did not move in another way
 * as mv(1) does. Only the last component of a path is compared, because links may precede it.
 */
export async function unrenamedDirectory(
  workspace: Pick<Workspace, 'peek'>,
  directory: string,
  tree: SharedTree,
): Promise<string | undefined> {
  const options = { name: renamesName, bytesMax: lookupsBytesMax }
  const failed = new Set<string>()
  for (const line of (await readOwnFile(workspace, directory, options)).toString().split('\n')) {
    const [, kind, name = ''] = /^(failed|copied) (.*)$/.exec(line) ?? []
    if (kind === 'failed') failed.add(name)
    else failed.delete(name)
  }
  if (failed.size === 0) return undefined
  const { directoryModes = [] } = (await readTreeIndex(tree)).manifest
  const names = new Set(directoryModes.map(({ path }) => basename(path)))
  // The recorder escapes the characters that are not plain ASCII.
  const hasEscaped = [...names].some((name) => /[^ -~]|["\\]/.test(name))
  return [...failed].find((name) => names.has(name) || (hasEscaped && name.includes('\\')))
}
