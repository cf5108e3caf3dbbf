// Reports, for each job that a private document belongs to, its charges and which of the documents
// behind them were supplied. The logs are read a second time, because a meter record identifies its
// job only after the replay has passed the job's other entries.

import type { Hash, JobId, Sid } from '../../base/ids.ts'
import { tileWidth } from '../../base/tiles.ts'
import { readLeaf } from '../../rules/audit/replay.ts'
import { jobIdOf } from '../../rules/jobs/job.ts'
import { uncredited } from '../../rules/ledger/charge.ts'
import type { ContractOffer, UsageFields } from '../../rules/ledger/statement.ts'
import { openCharges } from '../charges.ts'
import { bundlesOf } from './bundles.ts'
import type { Summarized } from './exports.ts'
import type { RereadOptions } from './reread.ts'

const kinds = ['job', 'bid', 'tranche', 'meter'] as const
export type DocumentCounts = Readonly<Record<(typeof kinds)[number], number>>

export interface JobReport {
  readonly job: JobId
  /** The number of its credit holds in the entries that were read. */
  readonly holds: number
  readonly matched: DocumentCounts
  /** The documents that a claim depends on, but that were not supplied. */
  readonly missing: DocumentCounts
  /** The accepted amount, and the part of it that credit notes have returned. */
  readonly charged: bigint
  readonly credited: bigint
}

interface JobHold {
  readonly terms: ContractOffer
  readonly doc: Hash
  /** The latest claim. Its meter record replaces the earlier ones. */
  usage?: UsageFields
  charged: bigint
  credited: bigint
  /** The number of statements about it, which shows which of two logs is ahead. */
  steps: number
}

/** The hashes of a credit hold's documents. `meter` is undefined until the final claim. */
export type Commitments = Readonly<Record<(typeof kinds)[number], Hash | undefined>>

export async function reportJobs(
  logs: readonly Summarized[],
  opened: ReadonlySet<Hash>,
  options: RereadOptions,
): Promise<{ readonly jobs: JobReport[]; readonly commitments: Commitments[] }> {
  const jobs = new Set(logs.flatMap(({ summary }) => [...summary.openedJobs]))
  if (jobs.size === 0) return { jobs: [], commitments: [] }
  const all = new Map<Sid, JobHold>()
  for (const log of logs) {
    for (const [sid, hold] of await holdsOf(jobs, log, options)) {
      const known = all.get(sid)
      if (!known || hold.steps > known.steps || hold.credited > known.credited) all.set(sid, hold)
    }
  }
  const byJob = Map.groupBy(all.values(), ({ terms }) => terms.job)
  const reports = [...jobs].map((job) => {
    const holds = byJob.get(job) ?? []
    const claimed = holds.filter(isClaimed)
    return {
      job: jobIdOf(job as Sid),
      holds: holds.length,
      matched: countDocuments(holds, (hash) => opened.has(hash)),
      missing: countDocuments(claimed, (hash) => !opened.has(hash)),
      charged: holds.reduce((sum, { charged }) => sum + charged, 0n),
      credited: holds.reduce((sum, { credited }) => sum + credited, 0n),
    }
  })
  const commitments = [...all.values()].filter(isClaimed).map(({ terms, doc, usage }) => ({
    job: terms.job,
    bid: terms.bid,
    tranche: doc,
    meter: usage?.final === 1 ? usage.meter : undefined,
  }))
  return { jobs: reports, commitments }
}

function isClaimed({ usage }: JobHold): boolean {
  return usage !== undefined && (usage.amount > 0n || usage.tasks > 0)
}

/** Formats counts as `1 job, 2 meter`; '' if all are zero. */
export function countsText(counts: DocumentCounts): string {
  return kinds.flatMap((kind) => (counts[kind] > 0 ? `${counts[kind]} ${kind}` : [])).join(', ')
}

function countDocuments(
  holds: readonly JobHold[],
  counts: (hash: Hash) => boolean,
): DocumentCounts {
  const count = (hashOf: (hold: JobHold) => Hash | undefined): number =>
    new Set(holds.map(hashOf).filter((hash) => hash !== undefined && counts(hash))).size
  return {
    job: count(({ terms }) => terms.job),
    bid: count(({ terms }) => terms.bid),
    tranche: count(({ doc }) => doc),
    meter: count(({ usage }) => usage?.meter),
  }
}

async function holdsOf(
  jobs: ReadonlySet<Hash>,
  { files, summary: { site, from, size } }: Summarized,
  { openSpill, signal }: RereadOptions,
): Promise<Map<Sid, JobHold>> {
  const contracts = new Map<Sid, ContractOffer>()
  const holds = new Map<Sid, JobHold>()
  const spill = openSpill?.()
  const offers = spill?.recordsOf('terms', () => true)
  const charges = openCharges(site, (hold) => holds.has(hold), offers)
  try {
    for await (const bundle of bundlesOf(files, size, from - (from % tileWidth))) {
      signal?.throwIfAborted()
      if (bundle.kind === 'unreadable') throw new Error(`${files.name}: ${bundle.detail}`)
      for (const [at, bytes] of bundle.entries.entries()) {
        const read = readLeaf(bytes)
        if ('reason' in read) continue
        const { sid, statement } = read
        if (statement.kind === 'contract' && statement.side === 'offer') {
          if (jobs.has(statement.job)) contracts.set(sid, statement)
        } else if (statement.kind === 'hold') {
          const terms = contracts.get(statement.contract)
          if (terms)
            holds.set(sid, { terms, doc: statement.doc, charged: 0n, credited: 0n, steps: 0 })
        }
        const hold = 'hold' in statement ? holds.get(statement.hold) : undefined
        if (hold) hold.steps += 1
        if (hold && statement.kind === 'usage') hold.usage = statement
        charges.take({ index: bundle.index + at, sid, statement })
      }
    }
  } finally {
    spill?.close()
  }
  for (const [sid, hold] of holds) {
    const charge = charges.get(sid)
    if (!charge) continue
    hold.charged = charge.accepted
    hold.credited = charge.accepted - uncredited(charge)
  }
  return holds
}
