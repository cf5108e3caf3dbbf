// [MISS-4] Remembers what the tasks of a script lacked at other sites, for its next jobs.

import { resolve } from 'node:path'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import { numberedParts, type Lookup } from '../../../../protocol/rules/jobs/data/lookups.ts'
import { absolutePathOf } from '../../../../protocol/rules/jobs/roots.ts'
import type { Context } from '../../../base/command.ts'
import { openTable } from '../../../base/state-table.ts'
import { faultKinds, timedOut, type Miss, type SentJob } from './find-misses.ts'

interface Remembered {
  readonly epochMs: number
  /** Empty if a task has had all its files. */
  readonly misses: readonly Miss[]
  /** Another reason for which a run did not count, as a clause. */
  readonly verdict?: string | undefined
  /** [SUPPLY-1] The inputs that its tasks have opened, or waited for. */
  readonly opened?: readonly string[]
}

/** The script may select other files by then. */
export const rememberedMsMax = 7 * dayMs
export const scriptsMax = 2_000
const missesMax = 32
const openedMax = 2_000

export function scriptKey(job: { readonly directory: string; readonly script: string }): string {
  return sha256Hex(`${job.directory}\0${job.script}`).slice(0, 32)
}

/** Returns undefined if no task of the script has been checked lately. */
export function knownMisses(context: Context, key: string): readonly Miss[] | undefined {
  return remembered(context, key)?.misses
}

export function knownVerdict(context: Context, key: string): string | undefined {
  return remembered(context, key)?.verdict
}

export function knownOpened(context: Context, key: string): readonly string[] {
  return remembered(context, key)?.opened ?? []
}

/** Returns the inputs whose fetch has timed out. */
export function timedOutPaths(entries: readonly Pick<Miss, 'kind' | 'path'>[]): string[] {
  return entries.flatMap(({ kind, path }) => {
    const [number, rest] = kind === 'faulted' ? numberedParts(path) : []
    return number === timedOut ? resolve(rest!) : []
  })
}

/** Returns the files of the job's tree that a task has used. */
export function openedInputs(entries: readonly Lookup[], { record, sent }: SentJob): string[] {
  const inputs = new Set(sent.files.map(([path]) => absolutePathOf(record.root, path)))
  const opened = entries.flatMap(({ kind, path }) => (kind === 'opened' ? path : []))
  return [...opened, ...timedOutPaths(entries)].filter((path) => inputs.has(path))
}

function remembered(context: Context, key: string): Remembered | undefined {
  const known = openTable<Remembered>(context, 'misses', scriptsMax).get(key)
  return known && context.terminal.nowEpochMs() - known.epochMs <= rememberedMsMax
    ? known
    : undefined
}

export function rememberMisses(
  context: Context,
  key: string,
  found: readonly Miss[],
  { verdict, opened = [] }: Pick<Remembered, 'verdict' | 'opened'> = {},
): void {
  const known = remembered(context, key)
  // The script's next job would not meet the same fault.
  const added = found.filter(({ kind }) => !faultKinds.includes(kind) && kind !== 'killed')
  const earlier = new Set(known?.opened)
  const fresh = opened.filter((path) => !earlier.has(path))
  // The tasks of an array would otherwise displace each other's files, and write the entry each time.
  const isFull = earlier.size >= openedMax && found.length === 0
  if (known && added.length === 0 && verdict === undefined && (isFull || fresh.length === 0)) return
  const all = new Map([...(known?.misses ?? []), ...added].map((one) => [one.path, one]))
  openTable<Remembered>(context, 'misses', scriptsMax).put(key, {
    epochMs: context.terminal.nowEpochMs(),
    misses: [...all.values()].slice(-missesMax),
    verdict: verdict ?? known?.verdict,
    opened: [...new Set([...earlier, ...fresh])].slice(-openedMax),
  })
}
