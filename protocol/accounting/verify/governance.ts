// Reports the decisions that the verified ledgers prove, and where a site deviates from them.

import type { Hash, SiteName } from '../../base/ids.ts'
import type { LogSummary } from '../../rules/audit/replay.ts'
import { governorsOf, isRecovery, shortId, type Motion } from '../../rules/ledger/motion.ts'
import { directionKey } from '../../rules/ledger/tables.ts'

export interface DecisionReport {
  readonly id: Hash
  readonly motion: Motion
  readonly signers: readonly SiteName[]
  /** The sites whose exports contain it. */
  readonly adoptedBy: readonly SiteName[]
}

/** Returns each decision once, oldest first. */
export function reportDecisions(logs: readonly LogSummary[]): DecisionReport[] {
  const all = logs.flatMap(({ site, decisions }) => decisions.map((one) => ({ ...one, site })))
  return Array.from(
    Map.groupBy(all, ({ id }) => id),
    ([id, copies]) => ({
      id,
      motion: copies[0]!.motion,
      signers: [...new Set(copies.flatMap(({ votes }) => votes.map(({ site }) => site)))],
      adoptedBy: copies.map(({ site }) => site),
    }),
  ).sort(({ motion: a }, { motion: b }) => a.term - b.term || a.version - b.version)
}

export function decisionText({ id, motion, signers }: DecisionReport): string {
  const listed = (sites: readonly string[]): string => sites.join(', ') || 'none'
  return (
    `${isRecovery(motion) ? 'recovery' : 'decision'} ${shortId(id)}, signed by ${listed(signers)}: ` +
    `governors ${listed(governorsOf(motion))} (threshold ${motion.threshold}); witnesses ` +
    `${listed(motion.witnesses)}; authorities ${listed(motion.authorities)}; expelled ` +
    listed(motion.expelled.map(({ site }) => site))
  )
}

/** These are not violations: a site may lag behind, decline a recovery, or make an exception. */
export function governanceNotes(logs: readonly LogSummary[]): string[] {
  const decisions = reportDecisions(logs)
  const latest = decisions.at(-1)
  if (!latest) return []
  const rivals = Map.groupBy(decisions, ({ motion }) => `${motion.term} ${motion.after}`)
  const notes = [...rivals.values()]
    .filter((group) => group.length > 1)
    .map(
      (group) =>
        `competing decisions were adopted: ${group.map(({ id }) => shortId(id)).join(', ')}`,
    )
  const excluded = new Set(
    logs.flatMap((log) => (latest.adoptedBy.includes(log.site) ? log.excluded : [])),
  )
  for (const site of excluded)
    notes.push(`${site} is excluded: its admission derives from an expelled site`)
  const barred = new Set([...latest.motion.expelled.map(({ site }) => site), ...excluded])
  for (const { site, limits } of logs) {
    if (barred.has(site)) continue
    if (!latest.adoptedBy.includes(site))
      notes.push(`${site} has not adopted decision ${shortId(latest.id)}`)
    for (const debtor of barred) {
      if ((limits.get(directionKey(site, debtor)) ?? 0n) === 0n) continue
      notes.push(`${site} still grants credit to ${debtor}, which is expelled or excluded`)
    }
  }
  return notes
}
