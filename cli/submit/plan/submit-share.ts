// Applies the plan of a job's share to `submit`, `quote` and `explain`. Such a job gets its `--in`
// files and, of its directory, only what the script names.

import { realpathSync } from 'node:fs'
import { userInfo } from 'node:os'
import { dirname, relative, resolve } from 'node:path'
import { exceedsBytes } from '../../../protocol/base/encoding.ts'
import { handlingOf, type Handling } from '../../../protocol/handling/handling.ts'
import type { JobFacts } from '../../../protocol/handling/job-facts.ts'
import { isLinked } from '../../../protocol/rules/jobs/file-attributes.ts'
import {
  replaceableBytesMax,
  replaceableInputsMax,
} from '../../../protocol/rules/jobs/job-facts.ts'
import type { Manifest } from '../../../protocol/rules/jobs/manifest.ts'
import { matchOutputs, parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { isInside, rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import type { AsOwner } from '../../../protocol/rules/jobs/users/as-owner.ts'
import { type JobOptions, withFacts } from '../../../protocol/scripts/options/job-options.ts'
import { createdDirectories } from '../../../protocol/scripts/shell/created-directories.ts'
import type { NamedPath } from '../../../protocol/scripts/shell/scan-result.ts'
import type { Context } from '../../base/command.ts'
import { hasCode } from '../../base/failure.ts'
import type { LiveLine } from '../../base/progress.ts'
import type { InputTree } from '../data/input-tree.ts'
import { inputNames, type JobInputs } from '../data/job-inputs.ts'
import { packSnapshot, sentPaths } from '../inputs.ts'
import { taskDirectory, type Work } from '../job-script.ts'
import { resolveLinks, statusOf, withDirectoriesAbove } from '../local-paths.ts'
import { listShare } from '../share/list-share.ts'
import { isUnder } from '../share/share-draft.ts'
import { sharePolicy } from '../share/share-settings.ts'
import { factsAtHome } from './home-facts.ts'
import { planJobShare, type JobShare, type ShareRequest } from './job-share.ts'
import { sendLayers, type SentLayers } from './send-layers.ts'

interface SharedJob extends Pick<SentLayers, 'options' | 'roots'> {
  readonly snapshot: InputTree
  /** The files that the share has added. */
  readonly manifest: Manifest
}

type SubmitInputs = JobInputs &
  Required<Pick<ShareRequest, 'policy' | 'handling'>> &
  Pick<ShareRequest, 'asOwner' | 'isCheckedSubmit' | 'isUnchecked'>

export interface SubmitShare extends JobShare {
  readonly facts: JobFacts
  readonly handling: Handling
  readonly seenAt: string | undefined
  readonly isChecked: boolean
  /** [OWNER-1] */
  readonly asOwner: AsOwner | undefined
}

export type SubmitPlanner = (
  context: Context,
  work: Work,
  inputs: JobInputs,
) => Promise<SubmitShare>

/**
 * @param mayBeChecked [MISS-8] unless the job is declared, its tasks see the owner's paths
 * @param isUnchecked the caller requests no record
 */
export async function planSubmitShare(
  context: Context,
  work: Work,
  inputs: JobInputs,
  { mayRunAsOwner = false, mayBeChecked = false, isUnchecked = true } = {},
): Promise<SubmitShare> {
  const { options, data } = inputs
  const policy = await sharePolicy(context, options)
  const facts = factsAtHome(context, policy, {
    way: 'submit',
    options,
    hasData: data !== undefined,
    hasInputs: inputNames(inputs).length > 0,
    ...(!mayRunAsOwner && { isOwnAccount: false }),
  })
  const handling = handlingOf(facts)
  const asOwner = handling.asOwner ? { uid: userInfo().uid } : undefined
  const isChecked = mayBeChecked && !handling.unchecked
  const request = { ...inputs, policy, handling, asOwner, isCheckedSubmit: isChecked, isUnchecked }
  const planned = await planFiles(context, work, request)
  const seenAt =
    planned.roots || isChecked ? planned.share.root : taskDirectory(options, context.terminal.cwd)
  return { ...planned, facts, handling, asOwner, seenAt, isChecked }
}

async function planFiles(context: Context, work: Work, inputs: SubmitInputs): Promise<JobShare> {
  const { options } = inputs
  if (!options.dependencies) return planWithout(context, work, inputs, () => false)
  const { site } = inputs.policy
  const complete = site !== '' && (await planDependent(context, work, inputs))
  if (complete) return complete
  // An old copy of a large result must not prevent the job.
  const reduced = await planWithout(context, work, inputs, () => true)
  if (site === '') return reduced
  reduced.draft.warnings.push({
    text: 'the files of the current directory are not sent with this dependent job, because they are too large',
    advice: 'add those that it does not inherit with --in',
  })
  return reduced
}

/** [INHERIT-9] Returns undefined if the files are too large, or too many to mark as replaceable. */
async function planDependent(
  context: Context,
  work: Work,
  inputs: SubmitInputs,
): Promise<JobShare | undefined> {
  let planned: JobShare
  try {
    planned = await planWithout(context, work, inputs, (path) => !statusOf(path))
    // An original that the task sees in place would hide an inherited file.
    const { inPlace, top } = planned.draft
    const unsent = inPlace.map(({ path }) => path).filter((path) => isInside(path, top))
    if (unsent.length > 0) {
      planned = await planWithout(
        context,
        work,
        inputs,
        (path) => !statusOf(path) || isUnder(path, unsent),
      )
      const texts = unsent.map(
        (path) => `${path} is not sent; the job has it only if it inherits it`,
      )
      planned.draft.warnings.push(...texts.map((text) => ({ text })))
    }
  } catch (error) {
    if (hasCode(error, 'share_too_large')) return undefined
    throw error
  }
  const { options, draft } = planned
  const names = new Set(inputNames(inputs))
  const parents = withDirectoriesAbove(names)
  const paths = [...draft.selection.files.keys(), ...draft.selection.links.keys()]
    .filter((path) => isInside(path, draft.top))
    .map((path) => relative(draft.top, path))
    .filter((name) => !names.has('') && !isLinked(name, names))
    .map((name) => {
      // A directory without `--in` files is listed instead of its contents.
      let path = name
      while (dirname(path) !== '.' && !parents.has(dirname(path))) path = dirname(path)
      return path
    })
  const replaceable = [...new Set(paths)]
  if (replaceable.length === 0) return planned
  const isTooLong = exceedsBytes(replaceable.join(), replaceableBytesMax)
  if (isTooLong || replaceable.length > replaceableInputsMax) return undefined
  return { ...planned, options: withFacts(options, { replaceable_inputs: replaceable }) }
}

/** @param isInherited selects the paths in the job's directory that a parent job is to provide */
function planWithout(
  context: Context,
  work: Work,
  inputs: SubmitInputs,
  isInherited: (path: string) => boolean,
): Promise<JobShare> {
  const { cwd } = context.terminal
  const { options, local, data, policy, asOwner, handling, isCheckedSubmit = false } = inputs
  const { dialect } = work.directives
  const directory = realpathSync(cwd)
  const names = new Set(inputNames(inputs))
  const parents = withDirectoriesAbove(names)
  const outputs = parseOutputPatterns(options.outputs ?? [])
  // The script would end at its `mkdir` if a local directory of that name were sent.
  const created = new Set(createdDirectories(work))
  const isProvided = ({ path, use, isGuess, mayBeRead }: NamedPath): boolean => {
    if (!isInside(path, directory)) return false
    const name = relative(directory, path)
    if (isLinked(name, created)) return true
    if (isInherited(path) || names.has('') || parents.has(name) || isLinked(name, names))
      return true
    // An earlier output would look like a result, unless the job continues from it.
    if ((use === 'read' || mayBeRead) && !isGuess && statusOf(path)?.isFile()) return false
    return (
      outputs.ok && matchOutputs(outputs.value, { files: [name], directories: [] }).files.length > 0
    )
  }
  return planJobShare(context, {
    script: work.script,
    args: work.args,
    directory,
    options,
    dialect,
    inheritsEnvironment:
      options.wholeEnvironment ??
      (dialect === undefined || dialect === 'slurm' || dialect === 'lsf'),
    sends: dialect === undefined ? 'named_files' : 'named',
    inputs: local.map(({ from, path }) => resolveLinks(resolve(from, path)).real),
    isProvided,
    policy,
    asOwner,
    handling,
    isCheckedSubmit,
    isUnchecked: inputs.isUnchecked ?? false,
    isMoved: taskDirectory(options, cwd) !== undefined,
    ...(data?.localImage && { image: resolveLinks(resolve(cwd, options.image!)).real }),
  })
}

/** Returns whether the changes outside the job's directory return, for copy-back to apply or reject. */
export function returnsToRoots({ roots, share, options, isChecked }: SubmitShare): boolean {
  const hasOutside = share.writable?.some((path) => !isInside(path, share.root)) ?? false
  return roots !== undefined && (hasOutside || isChecked) && options.outTo === undefined
}

/**
 * Adds the share to the tree of the job's `--in` files.
 *
 * @param line absent for a dry run
 */
export async function withShare(
  context: Context,
  planned: SubmitShare,
  given: InputTree,
  line?: LiveLine,
): Promise<SharedJob> {
  const { share, draft } = planned
  const { roots, archives, options, unpackedBytes } = await sendLayers(context, planned, line)
  const { manifest, chunks } = await listShare(share, draft.selection, context.terminal)
  const shared = { manifest, roots, options: withRootOutputs(planned, options) }
  const own = given.manifest
  const isGiven = sentPaths(own)
  const isNew = ({ path }: { readonly path: string }): boolean => !isGiven(path)
  const files = [...manifest.files.filter(isNew), ...archives]
  const directories = manifest.directories.filter((path) => !isGiven(path))
  const links = manifest.links?.filter(isNew) ?? []
  // A job with roots needs a tree, even an empty one.
  if (!roots && files.length + directories.length + links.length === 0)
    return { ...shared, snapshot: given }
  const isAdded = sentPaths({ files, directories, links })
  const joined = {
    files: [...own.files, ...files],
    directories: [...own.directories.filter((path) => !isAdded(path)), ...directories],
    links: [...(own.links ?? []), ...links],
    directoryModes: [
      ...(own.directoryModes ?? []),
      ...(manifest.directoryModes?.filter(isNew) ?? []),
    ],
  }
  const packed = packSnapshot(joined, new Map([...given.chunks, ...chunks]))
  return {
    ...shared,
    snapshot: { ...given, ...packed, sizeBytes: packed.sizeBytes + unpackedBytes },
  }
}

/** A job without output patterns returns all changed files anyway. */
function withRootOutputs(planned: SubmitShare, options: JobOptions): JobOptions {
  if (!returnsToRoots(planned) || options.outputs === undefined) return options
  return { ...options, outputs: [...options.outputs, rootsDirectory] }
}
