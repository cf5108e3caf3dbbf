// [MISS-8] Checks the jobs of `gridnode submit` for missed files. Their results wait for `fetch`, so
// they need no agent: the commands that wait for them or fetch them do the check.

import { existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { jobLabel } from '../../../protocol/api/shown-state.ts'
import { checkVariable, type Lookup } from '../../../protocol/rules/jobs/data/lookups.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import type { JobOptions } from '../../../protocol/scripts/options/job-options.ts'
import type { Context } from '../../base/command.ts'
import { hasCode, messageOf } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { stateDirectory } from '../../base/state-directory.ts'
import { openTable } from '../../base/state-table.ts'
import { localJob } from '../../jobs/job-home.ts'
import { taskRowsOf } from '../../jobs/task-rows.ts'
import { missNotes, type SentJob } from '../../results/misses/find-misses.ts'
import { listingOf } from '../../results/rescan.ts'
import { printNote } from '../../submit/notes.ts'
import type { PreparedJob } from '../../submit/prepared-job.ts'
import { openPathRules } from '../../submit/share/path-rules.ts'
import { destinationOf } from '../../submit/share/share.ts'
import { readElf } from '../../submit/software/elf.ts'
import { mayBeChecked, snapshotOf, usesTracer } from './request.ts'

interface Stored extends Pick<SentJob, 'record' | 'sent'> {
  /** The paths that the script writes. `submit` deliberately omits their earlier versions. */
  readonly written: readonly string[]
}

interface RequestedCheck {
  readonly options: JobOptions
  store(job: string): Promise<void>
}

const tableName = 'fetched-jobs'
const jobsMax = 5_000
const tasksMax = 2_000
const warningsMax = 5
const levelsMax = 3
const programsMax = 256

/** Returns undefined if the job is not checked. */
export function checkOfSubmission(
  context: Context,
  { sent, options, data, snapshot: tree }: PreparedJob,
): RequestedCheck | undefined {
  const { terminal } = context
  // A task's files do not last until the check.
  if (!sent || data || options.maySubmit !== undefined || terminal.env['GRIDNODE_CONTRACT'])
    return undefined
  const { planned, policy, epochMs, hasScript, hasInputs, seenAt } = sent
  const { share, draft } = planned
  const { manifest } = tree
  const hasLocalFiles = hasScript || manifest.files.length > 0
  const needsNone =
    draft.isListedOnly || usesTracer(draft.scan) || checksLeaks(tree, draft.software.programs)
  if (!hasLocalFiles || needsNone || !mayBeChecked(context, policy, options)) return undefined
  const snapshot = snapshotOf(context, planned, epochMs)
  // With `--in`, the user has chosen what a listing of the job's directory shows.
  const whole = [...snapshot.whole, ...(hasInputs ? [share.root] : [])]
  const stored: Stored = {
    record: { ...destinationOf(share), snapshot: { ...snapshot, whole } },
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

/** A leak checker fails under the recorder, and no agent would run the task again without it. */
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

/** Prints what the finished tasks of a job have lacked. Its failure does not fail the command. */
export async function warnOfMisses(context: Context, job: string, tasks?: string): Promise<void> {
  await printMisses(context, job, tasks).catch((error: unknown) =>
    context.terminal.err.write(
      `warning: cannot check for missed files: ${printable(messageOf(error))}\n`,
    ),
  )
}

async function printMisses(context: Context, job: string, tasks?: string): Promise<void> {
  const { terminal } = context
  if (!existsSync(join(stateDirectory(terminal), tableName))) return
  const stored = openTable<Stored>(context, tableName).get(job)
  if (!stored) return
  const client = context.client()
  const reader = localJob(client, job)
  const detail = await reader.status()
  const rows = (await taskRowsOf(reader, detail, tasks)).filter(
    ({ state }) => state === 'done' || state === 'failed',
  )
  const rules = openPathRules(stored.record.root, terminal)
  const warnings = new Map<string, number[]>()
  for (const { task } of rows.slice(0, tasksMax)) {
    const lookups = await client
      .call('GET /v1/jobs/:id/lookups', { id: job, query: { task } })
      .catch((error: unknown): undefined => {
        if (!hasCode(error, 'not_found')) throw error
      })
    if (!lookups?.entries.length) continue
    const entries = atOwnPaths(lookups.entries, stored.record.root).filter(
      ({ kind, path }) => kind !== 'missing' || !stored.written.includes(resolve(path)),
    )
    for (const note of missNotes({ ...lookups, entries }, { ...stored, rules }))
      warnings.set(note, [...(warnings.get(note) ?? []), task])
  }
  const name = `job ${jobLabel(detail)}`
  const lines = [...warnings].slice(0, warningsMax).map(([note, [task, ...others]]) => {
    const more = others.length > 0 ? ` and ${others.length} more` : ''
    return `${name}${detail.tasks.total > 1 ? `, task ${task}${more}` : ''}: ${printable(note)}`
  })
  if (warnings.size > warningsMax) lines.push(`${name}: other tasks have missed other files`)
  if (rows.length > tasksMax)
    lines.push(`${name}: only the first ${tasksMax} tasks were checked for missed files`)
  for (const line of lines) await terminal.err.write(`warning: ${line}\n`)
}

/**
 * Restates the lookups of a task that ran in a directory of its host as those of a run in `root`.
 * A path above that directory may have been relative or absolute, so it counts as both.
 */
function atOwnPaths(entries: readonly Lookup[], root: string): readonly Lookup[] {
  const directory = entries.find(({ kind }) => kind === 'directory')?.path
  if (directory === undefined) return entries
  return entries.flatMap((entry) => {
    const { kind, path } = entry
    let [from, to] = [directory, root]
    for (let level = 0; level <= levelsMax && kind !== 'home'; level++) {
      if (isInside(path, from)) {
        const rest = from === '/' ? path : path.slice(from.length)
        const own = { kind, path: to === '/' ? rest || to : to + rest }
        // The directory may also be the task's HOME.
        return level > 0 || kind === 'missing' ? [own, entry] : [own]
      }
      ;[from, to] = [dirname(from), dirname(to)]
    }
    return [entry]
  })
}
