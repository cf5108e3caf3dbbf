// [PROGRESS-1] Lists the long transfers of a job. Hosts report their staging to the state machine.
// The other transfers are kept only in memory, because they are reported again within seconds.

import type { ProgressRow } from '../../../protocol/api/transfers.ts'
import type { JobId } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { progressGapMs } from '../../../protocol/rules/jobs/data/progress-report.ts'
import type { StagedTransfer } from '../../../protocol/rules/market/locality/staged.ts'
import { get } from '../../loop/tables.ts'
import type { Watchers } from '../../loop/watchers.ts'
import { clock } from '../../system/clock.ts'

type Transfer = StagedTransfer & Pick<ProgressRow, 'phase' | 'site'>
type Reported = Transfer & { readonly untilMs: number }
/** A job has one transfer of its owner, and one for each task whose results are being fetched. */
type Source = 'owner' | number

/** The reporter may have been killed. */
const silenceMsMax = 30_000
const secondsLeftMax = 365 * 86_400
/** Small files arrive long before the first full chunk, and say nothing about the rate. */
const estimateBytesMin = 2 ** 20

const reported = new WeakMap<Tables, Map<JobId, Map<Source, Reported>>>()

/** Replaces the transfer of this source. One without bytes left is removed. */
export function noteTransfer(
  parts: { readonly tables: Tables; readonly watchers: Pick<Watchers, 'changed'> },
  job: JobId,
  source: Source,
  transfer: Transfer,
): void {
  const jobs = reported.getOrInsertComputed(parts.tables, () => new Map())
  const known = jobs.get(job) ?? new Map<Source, Reported>()
  const wasShown = known.delete(source)
  if (isLong(transfer))
    known.set(source, { ...transfer, untilMs: clock.monotonicMs() + silenceMsMax })
  jobs.delete(job)
  for (const [oldest, transfers] of jobs) {
    if ([...transfers.values()].some(isCurrent)) break
    jobs.delete(oldest)
  }
  if (known.size > 0) jobs.set(job, known)
  if (wasShown || known.has(source)) parts.watchers.changed(job)
}

/** Returns one row for each phase and host. The one that will end first is first. */
export function longTransfers(tables: Tables, job: JobId): ProgressRow[] {
  const all: Transfer[] = [...(reported.get(tables)?.get(job)?.values() ?? [])].filter(isCurrent)
  for (const [id, { home, urls }] of Object.entries(get(tables, 'stagings', job) ?? {})) {
    const tranche = get(tables, 'homeTranches', id)
    if (tranche?.state.kind !== 'live') continue
    for (const one of [home, urls])
      if (one && isLong(one)) all.push({ ...one, phase: 'staging', site: tranche.host })
  }
  if (all.length === 0) return []
  return [...Map.groupBy(all, ({ phase, site }) => `${phase} ${site}`).values()]
    .map(rowOf)
    .sort((a, b) => (a.secondsLeft ?? secondsLeftMax) - (b.secondsLeft ?? secondsLeftMax))
}

function isCurrent({ untilMs }: Reported): boolean {
  return clock.monotonicMs() < untilMs
}

function isLong({ bytes_done, bytes_total, ms }: StagedTransfer): boolean {
  return bytes_done < bytes_total && ms >= progressGapMs
}

function rowOf(transfers: readonly Transfer[]): ProgressRow {
  const { phase, site } = transfers[0]!
  const sum = (of: (one: Transfer) => number): number =>
    Math.min(
      Number.MAX_SAFE_INTEGER,
      transfers.reduce((total, one) => total + of(one), 0),
    )
  const [bytesDone, bytesTotal] = [sum((one) => one.bytes_done), sum((one) => one.bytes_total)]
  const secondsLeft = Math.ceil(
    (bytesTotal - bytesDone) / sum((one) => (1_000 * one.bytes_done) / one.ms),
  )
  return {
    phase,
    ...(site !== undefined && { site }),
    bytesDone,
    bytesTotal,
    ...(bytesDone >= estimateBytesMin && secondsLeft < secondsLeftMax && { secondsLeft }),
  }
}
