// [MISS-8] Has the jobs of `gridnode submit` recorded. Their results wait for `fetch`, so
// they need no agent: fetched-verdicts.ts judges them from what is stored here.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { readElf } from '../../../node/packing/elf.ts'
import { dataListPath } from '../../../protocol/rules/jobs/data/data-list.ts'
import { checkVariable } from '../../../protocol/rules/jobs/data/lookups.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { messageOf } from '../../base/failure.ts'
import { stateDirectory } from '../../base/state-directory.ts'
import { openTable } from '../../base/state-table.ts'
import type { SentJob } from '../../results/misses/find-misses.ts'
import { listingOf } from '../../results/rescan.ts'
import { printNote } from '../../submit/notes.ts'
import type { PreparedJob } from '../../submit/prepared-job.ts'
import { destinationOf } from '../../submit/share/share.ts'
import { mayBeChecked, mayStop, snapshotOf, usesTracer } from './request.ts'

export interface Stored extends Pick<SentJob, 'record' | 'sent'> {
  /** The paths that the script writes. `submit` deliberately omits their earlier versions. */
  readonly written: readonly string[]
}

interface RequestedCheck {
  readonly options: JobOptions
  store(job: string): Promise<void>
}

const tableName = 'fetched-jobs'
export const jobsMax = 5_000
const programsMax = 256

/** Returns undefined if the job is not checked. */
export function checkOfSubmission(
  context: Context,
  { sent, options, snapshot: tree }: PreparedJob,
): RequestedCheck | undefined {
  const { terminal } = context
  // A task's files do not last until the check.
  if (!sent || options.maySubmit !== undefined || terminal.env['GRIDNODE_CONTRACT'])
    return undefined
  // [HOST-6] A task that the recorder obstructs must be able to run again.
  if (options.rerun === false) return undefined
  const { planned, policy, epochMs, hasScript, hasInputs, seenAt } = sent
  const { share, draft } = planned
  const { manifest } = tree
  const hasLocalFiles =
    hasScript ||
    manifest.files.some(({ path }) => path !== dataListPath) ||
    planned.software !== undefined
  const needsNone =
    draft.isListedOnly || usesTracer(draft.scan) || checksLeaks(tree, draft.software.programs)
  if (!hasLocalFiles || needsNone || !mayBeChecked(context, policy, options)) return undefined
  const snapshot = snapshotOf(context, planned, { epochMs, isChosen: hasInputs })
  const stored: Stored = {
    record: { ...destinationOf(share), snapshot },
    sent: listingOf({ manifest }),
    written: draft.scan.writes.map(({ path }) => path),
  }
  const moved = seenAt !== share.root
  const request = checkVariable({
    home: true,
    waits: false,
    required: false,
    moved,
    full: true,
    stops: mayStop(planned.policy, options),
  })
  return {
    options: { environment: [request] },
    async store(job) {
      try {
        openTable<Stored>(context, tableName, jobsMax).put(job, stored)
      } catch (error) {
        await printNote(
          terminal,
          `warning: the job is not checked for missed files: ${messageOf(error)}`,
        )
      }
    },
  }
}

/** A leak checker fails only at the end of a run, which a host of 0.6.0 would not have repeated. */
function checksLeaks(
  { manifest, chunks }: PreparedJob['snapshot'],
  named: readonly string[],
): boolean {
  const sent = manifest.files.flatMap(({ executable, chunks: [first] }) => {
    const location = executable && first ? chunks.get(first) : undefined
    return location?.kind === 'file' ? location.path : []
  })
  return [...named, ...sent]
    .slice(0, programsMax)
    .some((path) => readElf(path)?.needed.some((name) => /^lib(hwa|a|l)san\./.test(name)))
}

/** Creates nothing for an account that has no such jobs. */
export function storedJob(context: Context, job: string): Stored | undefined {
  const exists = existsSync(join(stateDirectory(context.terminal), tableName))
  return exists ? openTable<Stored>(context, tableName).get(job) : undefined
}
