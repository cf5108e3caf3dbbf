// [MISS-8] Has the jobs of `gridnode submit` recorded. Their results wait for `fetch`, so
// they need no agent: fetched-verdicts.ts judges them from what is stored here.

import { join, relative } from 'node:path'
import { readElf } from '../../../node/packing/elf.ts'
import { handlingOf, type Handling } from '../../../protocol/handling/handling.ts'
import { dataListPath } from '../../../protocol/rules/jobs/data/data-list.ts'
import { checkField } from '../../../protocol/rules/jobs/data/lookups.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { matchOutputs, parseOutputPatterns } from '../../../protocol/rules/jobs/output-patterns.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { openTable, readEntry } from '../../base/state-table.ts'
import type { SubmitShare } from '../../submit/plan/submit-share.ts'
import type { PreparedJob } from '../../submit/prepared-job.ts'
import { destinationOf } from '../../submit/share/share.ts'
import { listingOf } from '../rescan.ts'
import { storeHandling, storeOrWarn } from './handlings.ts'
import type { SentJob } from './misses/find-misses.ts'
import { mayStop, planFactsOf, snapshotOf } from './request.ts'

export interface Stored extends Pick<SentJob, 'record' | 'sent'> {
  /** The paths that the script writes. A test for one that was not sent is no miss. */
  readonly written: readonly string[]
  /** gridnode has chosen the job's files, so a task fails if it tries to read another. */
  readonly failsOnMiss?: boolean
  /** Its scripts name no temporary directory. */
  readonly avoidsTmp?: boolean
  /** The files that `--out` selects and the script writes, and that were sent too. */
  readonly earlierOutputs?: readonly string[]
}

export interface Parents {
  readonly after: NonNullable<JobDocument['after']>
  /** One of the dependencies suffices. */
  readonly isAny: boolean
}

interface RequestedCheck {
  readonly handling: Handling
  /** Absent if the job is not checked. */
  readonly options?: JobOptions
  store(job: string): Promise<void>
}

const tableName = 'fetched-jobs'
const parentsTableName = 'fetched-parents'
export const jobsMax = 5_000
const programsMax = 256

/** Completes the handling of a planned job. `programs` are those of its `--in` files. */
export function submitHandling(
  planned: SubmitShare,
  {
    hasFiles,
    programs = [],
  }: { readonly hasFiles: boolean; readonly programs?: readonly string[] },
): Handling {
  const { draft, facts, software } = planned
  const plan = planFactsOf(planned)
  const usesDebugger = plan.usesDebugger || checksLeaks([...draft.software.programs, ...programs])
  return handlingOf({ ...facts, plan: { ...plan, usesDebugger, isBare: !hasFiles && !software } })
}

/** Returns undefined for the stored copy of an earlier job, which has no plan. */
export function checkOfSubmission(
  context: Context,
  { sent, options, snapshot: tree }: PreparedJob,
): RequestedCheck | undefined {
  if (!sent) return undefined
  const { planned, epochMs, hasScript, seenAt } = sent
  const { share, draft } = planned
  const { manifest } = tree
  const hasFiles = hasScript || manifest.files.some(({ path }) => path !== dataListPath)
  const handling = submitHandling(planned, { hasFiles, programs: executablesOf(tree) })
  if (handling.unchecked) return { handling, store: (job) => storeHandling(context, job, handling) }
  const failsOnMiss = handling.ifInvalid === 'fail'
  const snapshot = snapshotOf(context, planned, { epochMs, isChosen: !failsOnMiss })
  const mayBeRead = new Set(
    draft.scan.paths.flatMap((one) => (one.use === 'read' || one.mayBeRead ? one.path : [])),
  )
  const stored: Stored = {
    record: { ...destinationOf(share), snapshot },
    sent: listingOf({ manifest }),
    written: draft.scan.writes.map(({ path }) => path).filter((path) => !mayBeRead.has(path)),
    failsOnMiss,
    earlierOutputs: earlierOutputsOf(planned),
    avoidsTmp: !draft.scan.scripts.some(({ lines }) =>
      lines.some(({ text }) => /tmp|temp/i.test(text)),
    ),
  }
  const moved = seenAt !== share.root
  const request = checkField({
    home: true,
    waits: false,
    required: false,
    moved,
    stops: mayStop(options),
  })
  return {
    handling,
    options: { facts: request },
    async store(job) {
      const put = (): void => openTable<Stored>(context, tableName, jobsMax).put(job, stored)
      if (await storeOrWarn(context, 'the job is not checked for missed files', put))
        await storeHandling(context, job, handling)
    },
  }
}

function earlierOutputsOf({ draft: { scan, selection, top }, options }: SubmitShare): string[] {
  const patterns = parseOutputPatterns(options.outputs ?? [])
  const files = scan.paths
    .filter(({ use, path }) => use === 'write' && selection.files.has(path) && isInside(path, top))
    .map(({ path }) => relative(top, path))
  const matched = patterns.ok ? matchOutputs(patterns.value, { files, directories: [] }).files : []
  return matched.map((name) => join(top, name))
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

export function storedJob(context: Context, job: string): Stored | undefined {
  return readEntry<Stored>(context, tableName, job)
}

/** A job inherits the verdicts of its parents, even if it is not checked itself. */
export async function storeParents(
  context: Context,
  job: string,
  { after, after_any }: JobDocument,
) {
  if (!after) return
  await storeOrWarn(context, 'the job does not inherit the verdicts of its parents', () =>
    openTable<Parents>(context, parentsTableName, jobsMax).put(job, {
      after,
      isAny: after_any === 1,
    }),
  )
}

export function storedParents(context: Context, job: string): Parents | undefined {
  return readEntry<Parents>(context, parentsTableName, job)
}
