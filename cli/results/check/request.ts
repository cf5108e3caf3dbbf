// [MISS-1] Requests the check of a job's tasks for missed files, and applies what
// earlier jobs of its script have missed [MISS-4].

import { basename, isAbsolute } from 'node:path'
import type { TreeListing } from '../../../protocol/api/batch.ts'
import { mayRunInPlace, type Handling } from '../../../protocol/handling/handling.ts'
import type { PlanFacts } from '../../../protocol/handling/job-facts.ts'
import { checkField } from '../../../protocol/rules/jobs/data/lookups.ts'
import { searchPathNames } from '../../../protocol/rules/jobs/job-variables.ts'
import { treePathOf } from '../../../protocol/rules/jobs/roots.ts'
import { withFacts } from '../../../protocol/scripts/options/job-options.ts'
import type { Scan } from '../../../protocol/scripts/shell/scan-result.ts'
import type { Context } from '../../base/command.ts'
import { staying, usageFailure } from '../../base/failure.ts'
import { resolveLinks } from '../../submit/local-paths.ts'
import { planJobShare, type JobShare, type ShareRequest } from '../../submit/plan/job-share.ts'
import { isStorage } from '../../submit/plan/plan-share.ts'
import { homeOnlyCommands, obstacleText } from '../../submit/plan/share-text.ts'
import { withListings } from '../../submit/share/listing-order.ts'
import { addPart, hasContent, readableEntries, type Part } from '../../submit/share/select-files.ts'
import { sentLocales } from '../../submit/share/sent-locale.ts'
import { isUnder } from '../../submit/share/share-draft.ts'
import {
  destinationOf,
  layoutOf,
  protectionOf,
  type Destination,
} from '../../submit/share/share.ts'
import { storedSupply } from '../../submit/share/supply.ts'
import type { JobRecord } from '../records.ts'
import { agentMayRun } from '../start-agent.ts'
import { addMissed } from './misses/add-missed.ts'
import { findMisses, missText, type SentJob } from './misses/find-misses.ts'
import { knownMisses, knownOpened, knownVerdict, scriptKey } from './misses/memory.ts'
import { missCause } from './misses/miss-cause.ts'
import { addedSecondsFor } from './misses/recorder-cost.ts'
import { selectVariables } from './variables/select-variables.ts'

type Snapshot = NonNullable<JobRecord['snapshot']>

interface Job {
  readonly directory: string
  readonly script: string
  readonly handling: Handling
  /** It is one task of a forwarded array. */
  readonly isTask?: boolean | undefined
  /** Its scheduler limits the running tasks of its array. */
  readonly isThrottled?: boolean | undefined
  /** The time before its files were listed. */
  readonly epochMs: number
}

const emptyDirectoriesMax = 1_000
/** These attach to other processes, which they cannot do under the recorder. */
const tracers =
  /^((cuda-|roc)?gdb(-oneapi|server)?|lldb|[sl]trace|ddt|vtune|totalview|py-spy|[pg]stack|gcore)$/
/** These read hardware counters, which many sites do not permit. A user's own `./perf` is none of them. */
const profilers = /^(.*\/bin\/)?(perf|likwid-perfctr|ncu)$/

/** [HANDLE-1] */
export function planFactsOf(planned: JobShare): PlanFacts {
  const { draft, isHomeChosen } = planned
  const obstacles = mayRunInPlace(draft.handling)
    ? [...draft.obstacles, ...homeOnlyCommands(planned)]
    : isHomeChosen
      ? []
      : draft.obstacles
  return {
    obstacles: obstacles.map((one) => ({ cause: one.cause, text: obstacleText(draft, one) })),
    usesDebugger: usesTracer(draft.scan),
    usesProfiler: draft.scan.commands.some(({ words }) => profilers.test(words[0] ?? '')),
  }
}

/**
 * Returns the plan with the request for the lookups, and what the check will need.
 *
 * @throws CommandFailure `usage` if the job cannot be checked
 */
export function withCheck(
  context: Context,
  planned: JobShare,
  job: Job,
): { readonly planned: JobShare; readonly snapshot: Snapshot } {
  const { draft } = planned
  if (job.handling.refusal) throw usageFailure(job.handling.refusal)
  const { options, withheld } = selectVariables(context, planned)
  const mayReturn = mayRunInPlace(job.handling)
  const key = keyOf(planned, job)
  const extensible = [
    ...planned.share.parts.filter(
      ({ extent, isUnnamed, stubs }) => extent === 'small' && !isUnnamed && stubs !== 'work_tree',
    ),
    ...draft.listed.filter(({ path, isReadOnly }) => !isReadOnly && draft.writable.has(path)),
  ].flatMap(({ path }) => (isStorage(draft, path) ? [] : path))
  // The plan was checked against `data.no_export` before these additions.
  const covered = new Set([...draft.covered, ...planned.share.excluded])
  const added = addMissed({ ...draft, covered }, extensible, knownMisses(context, key) ?? [])
  for (const path of knownOpened(context, key))
    if (hasContent(draft.selection, path)) draft.supply?.expected.add(path)
  const isSingle = !draft.isArray && !job.isTask
  const share = {
    ...withListings(planned, {
      directory: resolveLinks(job.directory).real,
      isSingle,
      inherits: !mayReturn && !isSingle && !!options.dependencies,
    }),
    parts: [...planned.share.parts, ...added, ...addEmptyDirectories(planned)],
    ...(draft.supply && { supply: storedSupply(draft.supply) }),
    ...sentLocales(context.terminal.env),
  }
  const snapshot = snapshotOf(context, planned, job.epochMs)
  const [waits, stops] = [agentMayRun(context.terminal), options.rerun !== false]
  const request = checkField({ home: true, required: true, waits, stops })
  const addedSeconds = addedSecondsFor(context, key, options, planned.policy.walltimeLimits)
  const limit = addedSeconds > 0 && { walltimeSeconds: options.walltimeSeconds! + addedSeconds }
  return {
    planned: {
      ...planned,
      share,
      options: { ...withFacts(options, request), ...limit },
    },
    snapshot: {
      ...snapshot,
      extensible,
      key,
      ...(withheld && { withheld }),
      ...(limit && { addedSeconds }),
      ...(mayReturn && { hasHome: true }),
      ...(!isSingle && {
        array: job.isThrottled || options.array?.atOnce ? 'throttled' : 'concurrent',
      }),
    },
  }
}

/** A job of `gridnode submit` gets only the files that it names, but `mkdir` must find what exists. */
function addEmptyDirectories({ draft, share }: JobShare): Part[] {
  const { sends, top, rules, covered, selection } = draft
  if (sends === 'directory' || isStorage(draft, top)) return []
  const omitted = [...covered, ...share.excluded]
  return readableEntries(top, emptyDirectoriesMax)
    .flatMap((entry) =>
      entry.isDirectory() && !entry.name.startsWith('.') ? `${top}/${entry.name}` : [],
    )
    .filter((path) => !selection.directories.has(path) && !isUnder(path, omitted))
    .filter((path) => !rules.privacyOf(path) && !rules.isIgnored(path, true))
    .map((path): Part => ({ path, extent: 'empty' }))
    .filter((part) => addPart(draft, part))
}

/** What a job has missed says nothing about one that gets more of the site's software or data sets. */
function keyOf({ software, layers }: JobShare, job: Pick<Job, 'directory' | 'script'>): string {
  const sent = software?.layers.map(({ path }) => path) ?? []
  const datasets = layers.flatMap(({ dataset }) => dataset ?? [])
  return scriptKey({
    ...job,
    script: [job.script, ...[...sent, ...datasets].toSorted()].join('\0'),
  })
}

/** [ROOT-8] Plans a job with the data sets that earlier ones have read without naming them. */
export async function planWithMissedDatasets(
  context: Context,
  job: Pick<Job, 'directory' | 'script'>,
  request: ShareRequest,
): Promise<JobShare> {
  const planned = await planJobShare(context, request)
  const { missedPaths = [] } = request
  const { usableDatasets, covered } = planned.draft
  const unused = usableDatasets.map(({ path }) => path).filter((path) => !covered.has(path))
  const added = ((unused.length > 0 && knownMisses(context, keyOf(planned, job))) || [])
    .map(({ named }) => named)
    .filter((path) => !missedPaths.includes(path) && isUnder(resolveLinks(path).real, unused))
  if (added.length === 0) return planned
  return planWithMissedDatasets(context, job, {
    ...request,
    missedPaths: [...missedPaths, ...added],
  })
}

/** Returns what [MISS-3] needs to know of a plan. */
function snapshotOf(
  { terminal }: Context,
  { roots, draft, software }: JobShare,
  epochMs: number,
): Snapshot {
  const directoriesIn = (names: readonly string[]): string[] => {
    const entries = names.flatMap((name) => terminal.env[name]?.split(':') ?? [])
    return [...new Set(entries.filter(isAbsolute).map((one) => resolveLinks(one).real))]
  }
  return {
    epochMs,
    links: roots?.links.map(({ path }) => path) ?? [],
    searched: directoriesIn(Object.keys(terminal.env).filter((name) => searchPathNames.test(name))),
    modulePath: directoriesIn(['PYTHONPATH']),
    ...(software && { software }),
    dataLayers: draft.layers.flatMap(({ path, isSoftware }) => (isSoftware ? [] : path)),
  }
}

function usesTracer({ commands, wrappers }: Scan): boolean {
  return [...wrappers, ...commands].some(({ words }) =>
    words.some(
      (word, at) =>
        (at === 0 && tracers.test(basename(word))) || /^-fsanitize=.*(address|leak)/.test(word),
    ),
  )
}

/** @throws CommandFailure `stays_home` if the job still lacks what an earlier one needed */
export function requireKnownFiles(
  context: Context,
  { draft: { rules, selection } }: JobShare,
  {
    record,
    sent,
  }: { readonly record: SentJob['record'] & Destination; readonly sent: TreeListing },
): void {
  const { key, hasHome: mayReturn } = record.snapshot ?? {}
  const known = (mayReturn && key !== undefined && knownMisses(context, key)) || []
  // The job may have been given the directory since.
  const entries = known
    .filter(({ kind, path }) => kind !== 'unwritable' || protectionOf(record, rules, path))
    .filter(({ kind, path }) => kind !== 'withheld' || selection.stubs.has(path))
    .flatMap(({ kind, named: path }) => (kind === 'read' ? [] : { kind, path }))
  const job = { record, sent, rules }
  const misses = entries.length > 0 ? findMisses({ entries, exitCode: 0 }, job) : []
  const verdict = mayReturn && key !== undefined ? knownVerdict(context, key) : undefined
  const text =
    misses.length > 0
      ? missText(misses, job)
      : verdict && `${verdict}; any edit of the script lets it leave again`
  if (text !== undefined)
    throw staying(missCause(misses, job), `an earlier job of this script ${text}`, 'stays_home')
}

/** Like `requireKnownFiles`, for a preview, which has not read the files. */
export function requireKnownPlan(
  context: Context,
  planned: JobShare,
  check: Pick<JobRecord, 'snapshot'>,
): void {
  const record = { ...destinationOf(planned.share), ...check }
  const { files, directories, links } = planned.draft.selection
  const inTree = (paths: Iterable<string>): string[] =>
    [...paths].flatMap((path) => treePathOf(layoutOf(record), path) ?? [])
  const entries = inTree([...files.keys(), ...directories, ...links.keys()])
  requireKnownFiles(context, planned, { record, sent: { files: [], directories: entries } })
}
