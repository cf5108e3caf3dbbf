// [MISS-8] Gives the jobs of `gridnode submit` the check of a batch job. The results in their own
// directory wait for `fetch`, so only their other changes are copied back.

import { join, relative } from 'node:path'
import { readElf } from '../../../node/packing/elf.ts'
import { handlingOf, type Handling } from '../../../protocol/handling/handling.ts'
import { fileUsesOf } from '../../../protocol/rules/jobs/data/file-uses.ts'
import { checkField, type Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { matchOutputs, parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import type { JobInputs } from '../../submit/data/job-inputs.ts'
import { taskDirectory, type Work } from '../../submit/job-script.ts'
import type { JobShare } from '../../submit/plan/job-share.ts'
import { planSubmitShare, type SubmitShare } from '../../submit/plan/submit-share.ts'
import type { PreparedJob } from '../../submit/prepared-job.ts'
import { isHarmless } from '../../submit/share/harmless-paths.ts'
import { isUnder } from '../../submit/share/share-draft.ts'
import type { JobRecord } from '../records.ts'
import { planFactsOf, withCheck } from './request.ts'

export type CheckedShare = SubmitShare & Pick<JobRecord, 'snapshot'>

const programsMax = 256

/** @throws CommandFailure `usage` if the job is not declared, and cannot be checked */
export async function planSubmission(
  context: Context,
  work: Work,
  inputs: JobInputs,
): Promise<CheckedShare> {
  const epochMs = context.terminal.nowEpochMs()
  const plan = (mayBeChecked: boolean) =>
    planSubmitShare(context, work, inputs, {
      mayRunAsOwner: true,
      mayBeChecked,
      isUnchecked: false,
    })
  // Only the plan of a command shows whether gridnode chooses any file for it.
  const hasScript = work.source !== undefined
  const first = await plan(hasScript)
  const handling = completedHandling(context, first, hasScript)
  if (handling.unchecked) return { ...first, handling }
  const rooted = hasScript ? first : await plan(true)
  // What it misses says nothing about a batch job of its script, which gets the whole directory.
  const job = { script: `submit\0${work.script}`, directory: rooted.share.root, handling, epochMs }
  const { planned, snapshot } = withCheck(context, rooted, job)
  return { ...rooted, ...planned, handling, snapshot }
}

function completedHandling(
  { terminal }: Context,
  planned: SubmitShare,
  hasScript: boolean,
): Handling {
  const { draft, software, layers, facts } = planned
  const plan = planFactsOf(planned)
  const hasFiles = facts.home?.hasInputs || draft.selection.files.size + layers.length > 0
  return handlingOf({
    ...facts,
    plan: {
      ...plan,
      usesDebugger: plan.usesDebugger || checksLeaks(draft.software.programs),
      isBare: !hasScript && !software && !hasFiles,
      whyUnrecorded: whyUnrecorded(planned, terminal.cwd),
    },
  })
}

/** A record is compared with the owner's files by path, so the task must see them at those paths. */
function whyUnrecorded({ options, policy, share }: JobShare, cwd: string): string | undefined {
  if (taskDirectory(options, cwd) !== undefined)
    return 'it starts in another directory than the one from which it gets its files'
  if (share.root === '/' || systemDirectories.test(share.root))
    return `no task can see its files at ${share.root}`
  const lacksSite = !policy.isOffered || (options.place === 'home' && policy.homeAccess === 'plain')
  // `explain` needs no daemon.
  return lacksSite && policy.site !== ''
    ? 'no site that may run it has bubblewrap or Apptainer'
    : undefined
}

/** [HOST-3] A declared job is recorded only so that a full disk repeats its run. */
export function spaceWatchOf({ sent, options, snapshot }: PreparedJob): JobOptions | undefined {
  const kind = sent?.handling.unchecked
  if (!sent || kind !== 'listed' || options.rerun === false || options.maySubmit) return undefined
  const programs = [...sent.draft.software.programs, ...executablesOf(snapshot)]
  if (planFactsOf(sent).usesDebugger || checksLeaks(programs)) return undefined
  return { facts: checkField({ home: true, moved: sent.seenAt !== sent.share.root, stops: true }) }
}

function executablesOf({ manifest, chunks }: PreparedJob['snapshot']): string[] {
  return manifest.files.flatMap(({ executable, chunks: [first] }) => {
    const location = executable && first ? chunks.get(first) : undefined
    return location?.kind === 'file' ? location.path : []
  })
}

/** A leak checker fails only at the end of a run, so its failure would cost a whole run. */
function checksLeaks(programs: readonly string[]): boolean {
  return programs
    .slice(0, programsMax)
    .some((path) => readElf(path)?.needed.some((name) => /^lib(hwa|a|l)san\./.test(name)))
}

/** Returns the files that `--out` selects, and that are sent in case the task continues from them. */
export function earlierOutputsOf({ draft: { scan, selection, top }, options }: JobShare): string[] {
  const patterns = parseOutputPatterns(options.outputs ?? [])
  const files = scan.paths
    .filter(({ use, path }) => use === 'write' && selection.files.has(path) && isInside(path, top))
    .map(({ path }) => relative(top, path))
  const matched = patterns.ok ? matchOutputs(patterns.value, { files, directories: [] }).files : []
  return matched.map((name) => join(top, name))
}

/** Returns how the results of a run differ from what it did, although its tree does not show it. */
export function fetchedShortfalls(
  { snapshot, earlierOutputs = [], hasPartialResults, root, directories = [] }: JobRecord,
  entries: readonly Lookup[],
  home: string,
): string[] {
  if (!snapshot) return []
  const uses = fileUsesOf(entries)
  const isChanged = (path: string): boolean => uses.has(path, 'written', 'appended', 'deleted')
  const stale = earlierOutputs.find((path) => !isChanged(path))
  const isOutside = (path: string): boolean =>
    isUnder(path, directories) && !isInside(path, root) && !isHarmless(path, home)
  const lost = hasPartialResults && uses.paths.find((path) => isChanged(path) && isOutside(path))
  return [
    ...(stale ? [`${stale} was not written, so that result is the earlier file`] : []),
    ...(lost ? [`${lost} was changed, but only the job's directory returns with --out-to`] : []),
  ]
}
