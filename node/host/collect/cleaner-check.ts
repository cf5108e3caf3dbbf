// [STAGE-12] Checks whether a scratch cleaner has removed the inputs or the software of a task. Such a
// run has no results, and is placed again. It is free only on evidence that the task cannot create.

import { taskKey } from '../../../protocol/machine/model/tables.ts'
import { inputsMissingCode } from '../../../protocol/rules/jobs/run.ts'
import { isUnpackedIntact } from '../../data/cache-directory.ts'
import { get } from '../../loop/tables.ts'
import {
  copyLinkedName,
  inputsMissingName,
  inputTreeName,
  linkConflictName,
} from '../../scheduler/processes/input-check.ts'
import { readSharedTree } from '../../staging/tree-record.ts'
import { Failure, ignoring } from '../../system/failure.ts'
import { uncoveredPath } from '../data/data-directory.ts'
import { isLayerIntact } from '../data/file-layers.ts'
import { readOwnFile } from '../files/own-file.ts'
import { filesDirectory, readStagedFiles, stateOf, type StagedFile } from '../files/staged-files.ts'
import { dataDirectoryOf, inputTreeOf, type HostParts, type Work } from '../tranche-work.ts'

/** Returns whether the task did not start because an input was missing. A task can feign that. */
export async function lackedInputs(
  { workspace, loop }: HostParts,
  work: Work,
  task: number,
): Promise<boolean> {
  const { id } = work.tranche
  return (
    Boolean(inputTreeOf(work)) &&
    get(loop.tables, 'hostTasks', taskKey(id, task))?.exit_code === inputsMissingCode &&
    (await workspace.marker(workspace.directory(id, task), [inputsMissingName])) !== undefined
  )
}

/**
 * [STAGE-13] Returns whether the task has not finished copying its shared tree, and so never started.
 * @throws Failure `cleaned`
 */
export async function lackedSharedTree(parts: HostParts, work: Work, task: number) {
  const { workspace, data } = parts
  const tree = inputTreeOf(work) && (await readSharedTree(data.jobsDirectory, work.tranche.id))
  if (!tree) return false
  const directory = workspace.directory(work.tranche.id, task)
  if (!(await isRequested(parts, directory, inputTreeName))) return false
  if (!(await isUnpackedIntact(tree.path))) throw cleaned('input files of the task')
  return true
}

async function isRequested({ workspace }: HostParts, directory: string, name: string) {
  if (!(await workspace.marker(directory, [name]))) return false
  const request = await workspace
    .peek(directory, name, { offset: 0, bytesMax: 1 })
    .catch(ignoring('ESTALE', 'PATH_REFUSED'))
  return Boolean(request?.bytes.length)
}

export async function stagedFilesOf(
  { data }: HostParts,
  work: Work,
): Promise<readonly StagedFile[]> {
  return inputTreeOf(work)
    ? readStagedFiles(filesDirectory(data.jobsDirectory, work.tranche.id))
    : []
}

/**
 * [FILE-6] Returns whether the task has not finished copying its large inputs, and so never started.
 * @throws Failure `cleaned`, and `link` if the task must run again with copies
 */
export async function lackedLargeInputs(
  parts: HostParts,
  work: Work,
  { task, staged }: { readonly task: number; readonly staged: readonly StagedFile[] },
): Promise<boolean> {
  if (staged.length === 0) return false
  const [directory, state] = [
    parts.workspace.directory(work.tranche.id, task),
    await stateOf(staged),
  ]
  if (state === 'removed') throw cleaned('input files of the task')
  const hasConflict =
    staged[0]!.isCopiedOnWrite && (await parts.workspace.marker(directory, [linkConflictName]))
  if (state === 'changed' || hasConflict) {
    parts.data.inputs.avoidLinks(work)
    const reason = await readOwnFile(parts.workspace, directory, {
      name: linkConflictName,
      bytesMax: 100,
    })
    const what = /^[ -~]+/.exec(reason.toString())?.[0] ?? 'a large input was changed'
    throw new Failure('link', `${what}; this site gives the next attempt a copy`)
  }
  return isRequested(parts, directory, copyLinkedName)
}

/**
 * Returns false if a cleaner can be neither confirmed nor ruled out.
 * @throws Failure `cleaned`
 */
export async function requireUncleaned(parts: HostParts, work: Work): Promise<boolean> {
  if (!inputTreeOf(work)) return true
  const sentinel = await parts.workspace.sentinelState(work.tranche.id)
  if (sentinel === 'removed') throw cleaned('input files of the task')
  const { roots = [], image } =
    (await dataDirectoryOf(parts, work)?.readMounts({ isRequired: false })) ?? {}
  const layers = roots
    .filter(({ kind, path }) => kind === 'layer' && path !== uncoveredPath)
    .map(({ source }) => source)
  for (const path of [...layers, ...(image ? [image.root] : [])]) {
    if (!(await isLayerIntact(path)))
      throw cleaned("files of the task's software or read-only data")
  }
  return sentinel === 'intact'
}

function cleaned(what: string): Failure {
  return new Failure(
    'cleaned',
    `a scratch cleaner at the host removed ${what}; the host's administrator must exempt staging.jobs`,
  )
}
