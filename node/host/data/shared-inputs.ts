// [STAGE-13] Decides how the tasks of a tranche get their input files: by copying a tree in the data
// cache when they start, or as copies that staging writes.
//
// Invariant: only tasks of one user share a tree.

import { lstat, mkdir } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { TrancheId } from '../../../protocol/base/ids.ts'
import { rangesValues } from '../../../protocol/base/ranges.ts'
import { sizeOf, type Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { traitsOf } from '../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { removeTree } from '../../data/cache-tree.ts'
import { DataError, shortLivedName, type DataCache } from '../../data/interface.ts'
import type { Driver, Submission } from '../../scheduler/driver.ts'
import { usesSudo } from '../../scheduler/processes/switch-account.ts'
import { smallBytes, smallEntries } from '../../staging/small-files.ts'
import { ancestorsOf, pathsOf } from '../../staging/tree-builder.ts'
import {
  filesName,
  readSharedTree,
  treeDirectoryName,
  writeSharedTree,
} from '../../staging/tree-record.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { codeOf, ignoreAbsent } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { sha256InPool } from '../../system/sha256.ts'
import { openLinkConflicts } from '../files/link-conflicts.ts'
import { filesDirectory } from '../files/staged-files.ts'
import type { DirectoryPlan, SharedInputs } from './job-directories.ts'
import { sharedPartOf, treeName, unpackInputs } from './unpack-inputs.ts'

export interface InputSharing {
  /** Returns undefined if staging must write a copy for each task. Can be repeated. */
  share(
    workspace: Workspace,
    plan: DirectoryPlan,
    signal: AbortSignal,
  ): Promise<SharedInputs | undefined>
  /** [FILE-3] Returns undefined if the large inputs are written like the others. */
  linking(plan: DirectoryPlan): DirectoryPlan['linking']
  /** Has the later tasks of such a job copy their large inputs. */
  avoidLinks(plan: Pick<DirectoryPlan, 'tranche' | 'document'>): void
  /** Returns what the driver must know about a staged tranche. */
  submitted(tranche: TrancheId): Promise<Pick<Submission, 'inputTree' | 'hasLargeInputs'>>
  /** Removes the record of a tranche. Idempotent. */
  remove(tranche: TrancheId): Promise<void>
}

interface SharingParts {
  readonly jobsDirectory: string
  readonly cache: DataCache
  readonly driver: Pick<Driver, 'kind'>
  readonly logger: Pick<Logger, 'info'>
}

/** A tree must exceed one of the two sizes. Below them, a copy is cheaper. Tests lower them. */
export const sharingThresholds = {
  tree: { entries: smallEntries, bytes: smallBytes },
}
const rememberedMax = 10_000
/** Generous bounds on the space of a directory, and of a path in the lists beside the tree. */
const [entryBytes, pathFactor] = [8_192, 8]

export function openInputSharing(parts: SharingParts): InputSharing {
  const { jobsDirectory, cache, driver, logger } = parts
  const seenTrees = new Set<string>()
  const conflicts = openLinkConflicts()
  const directoryOf = (id: TrancheId): string => join(jobsDirectory, treeDirectoryName(id))
  const remove = (id: TrancheId): Promise<void> => removeTree(directoryOf(id))

  return {
    remove,
    async submitted(id) {
      const tree = await readSharedTree(jobsDirectory, id)
      const large = await lstat(filesDirectory(jobsDirectory, id)).catch(ignoreAbsent)
      return {
        ...(tree && { inputTree: { files: join(tree.path, filesName) } }),
        ...(large && { hasLargeInputs: true }),
      }
    },
    avoidLinks: (plan) => conflicts.add(userOf(plan), plan.document.name),
    linking(plan) {
      if (!plan.large?.size) return undefined
      const hasConflicts = conflicts.has(userOf(plan), plan.document.name)
      return isRecordedAndRepeatable(plan) && !hasConflicts ? 'on_write' : 'at_start'
    },
    async share(workspace, plan, signal) {
      const { tranche, account, cached } = plan
      if (traitsOf(driver.kind).images !== 'unpacked') return undefined
      if (!exceeds(plan.manifest, sharingThresholds.tree)) return undefined
      const tasks = [...rangesValues(tranche.tasks)]
      // An earlier attempt may have chosen another way.
      await remove(tranche.id)
      const parent = dirname(workspace.directory(tranche.id, 0))
      if (await lstat(parent).catch(ignoreAbsent)) {
        await workspace.removeTasks(tranche.id, tasks)
      }
      const manifest = sharedPartOf(tranche.id, plan.manifest)
      if (!exceeds(manifest, sharingThresholds.tree)) return undefined
      const identity = JSON.stringify([userOf(plan), account?.gid, manifest])
      const name = shortLivedName(await sha256InPool(Buffer.from(identity)))
      const isFirstUse = !seenTrees.has(name)
      remember(seenTrees, name)
      // The only user of a tree would write it twice, as staging through sudo does anyway.
      if (isFirstUse && tasks.length === 1 && !(account && usesSudo())) {
        return undefined
      }
      await mkdir(directoryOf(tranche.id), { mode: 0o700 })
      const unpacking = { workspace, tranche: tranche.id, manifest, cached, reader: account }
      const entry = await cache
        .acquire({
          name,
          sizeBytes: reservedBytes(manifest, identity),
          owner: tranche.id,
          signal,
          fill(path, stop) {
            // Sources and images have no other place than the cache.
            const { bytesInUse, bytesMax } = cache.usage()
            if (bytesInUse > bytesMax / 2) throw new DataError('cache_full', 'half is in use')
            return unpackInputs(unpacking, path, AbortSignal.any([stop, signal]))
          },
        })
        .catch((error: unknown) => {
          if (!['cache_full', 'EXDEV'].includes(codeOf(error))) throw error
          logger.info('the data cache cannot hold an input tree; each task gets a copy now', {
            tranche: tranche.id,
            code: codeOf(error),
          })
        })
      if (!entry) {
        await remove(tranche.id)
        return undefined
      }
      const tree = { path: join(entry.path, treeName) }
      await writeSharedTree(jobsDirectory, tranche.id, tree)
      const paths = new Set(pathsOf(manifest))
      return { ownPartOf: (all) => without(all, paths), copiedFrom: tree.path }
    },
  }
}

function isRecordedAndRepeatable({ document, environment }: DirectoryPlan): boolean {
  return environment.recordsLookups === true && document.rerun !== 0
}

function userOf({ tranche, document }: Pick<DirectoryPlan, 'tranche' | 'document'>): string {
  return JSON.stringify([tranche.home, document.user])
}

function exceeds(manifest: Manifest, { entries, bytes }: typeof sharingThresholds.tree): boolean {
  return pathsOf(manifest).length > entries || sizeOf(manifest) > bytes
}

function reservedBytes(manifest: Manifest, text: string): number {
  const entries = pathsOf(manifest).length + (manifest.directoryModes?.length ?? 0)
  // A file system may report a directory as large as its block, and the lists take a few files.
  const directories = (manifest.directoryModes?.length ?? 0) + 4
  return sizeOf(manifest) + entries * entryBytes + directories * 2 ** 18 + pathFactor * text.length
}

function without(all: Manifest, paths: ReadonlySet<string>): Manifest {
  const own = {
    files: all.files.filter(({ path }) => !paths.has(path)),
    directories: all.directories.filter((path) => !paths.has(path)),
    links: all.links?.filter(({ path }) => !paths.has(path)) ?? [],
  }
  const directories = new Set([...ancestorsOf(pathsOf(own)), ...own.directories])
  const directoryModes = all.directoryModes?.filter(({ path }) => directories.has(path)) ?? []
  return { ...own, directoryModes }
}

/** Forgets the oldest name at the limit. */
function remember(names: Set<string>, name: string): void {
  if (names.add(name).size > rememberedMax) names.delete(names.values().next().value!)
}
