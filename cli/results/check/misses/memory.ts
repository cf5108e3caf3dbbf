// [MISS-4] Remembers what the tasks of a script lacked at other sites, for its next jobs.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { dayMs } from '../../../../protocol/base/units.ts'
import type { Context } from '../../../base/command.ts'
import { openTable } from '../../../base/state-table.ts'
import { faultKinds, type Miss } from './find-misses.ts'

interface Remembered {
  readonly epochMs: number
  /** Empty if a task has had all its files. */
  readonly misses: readonly Miss[]
  /** Another reason for which a run did not count, as a clause. */
  readonly verdict?: string | undefined
}

/** The script may select other files by then. */
export const rememberedMsMax = 7 * dayMs
export const scriptsMax = 2_000
const missesMax = 32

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
  verdict?: string,
): void {
  const known = remembered(context, key)
  // The script's next job would not meet the same fault.
  const added = found.filter(({ kind }) => !faultKinds.includes(kind) && kind !== 'killed')
  if (known && added.length === 0 && verdict === undefined) return
  const all = new Map([...(known?.misses ?? []), ...added].map((one) => [one.path, one]))
  openTable<Remembered>(context, 'misses', scriptsMax).put(key, {
    epochMs: context.terminal.nowEpochMs(),
    misses: [...all.values()].slice(-missesMax),
    verdict: verdict ?? known?.verdict,
  })
}
