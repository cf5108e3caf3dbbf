// Checks the decisions of an export, and reports who voted for them and which sites deviate.

import { fromHex } from '../../base/crypto.ts'
import { compareBytes, type Hash, type SiteName } from '../../base/ids.ts'
import type { AuditedLog } from '../../rules/audit/audited-log.ts'
import type { Finding, LogSummary } from '../../rules/audit/replay.ts'
import {
  decisionsHeadName,
  readDecisionsHead,
  whyIncomplete,
} from '../../rules/ledger/decisions-head.ts'
import { readDecisions, unrecordedVotes } from '../../rules/ledger/decisions.ts'
import { votesText } from '../../rules/ledger/motion-text.ts'
import {
  governorsOf,
  isRecovery,
  shortId,
  type Ballot,
  type Motion,
} from '../../rules/ledger/motion.ts'
import { logOrigin } from '../../rules/ledger/statement.ts'
import { directionKey } from '../../rules/ledger/tables.ts'
import { lineEndHint } from './log-files.ts'
import type { OpenLog } from './open-logs.ts'

export interface DecisionReport {
  readonly id: Hash
  readonly motion: Motion
  /** The sites whose administrators voted for it [GOVERN-10]. */
  readonly votes: readonly SiteName[]
  /** The number of required votes that no export has, because 0.5.0 cast or relayed them. */
  readonly votesUnrecorded: number
  /** The sites whose daemons confirmed the outcome, which does not imply their consent. */
  readonly signers: readonly SiteName[]
  /** The sites whose exports contain it. */
  readonly adoptedBy: readonly SiteName[]
}

/** Reads an export's decisions for the replay of its log, whose result `check` then examines. */
export function openDecisions(
  { decided: note, decisions: file }: OpenLog,
  fault: (detail: string) => void,
): {
  readonly ballots: readonly Ballot[]
  check(log: AuditedLog): 'complete' | 'broken' | 'unproven'
} {
  const parsed = readDecisions(Buffer.from(file ?? []).toString('utf8'))
  const broken = (detail: string): 'broken' => {
    fault(detail)
    return 'broken'
  }
  return {
    ballots: parsed.ok ? parsed.value : [],
    check({ site, federation, epoch, logKey, size, decisions, recordedDecisions, exported }) {
      if (!parsed.ok)
        return broken(`invalid decisions: ${parsed.refusal.detail}${lineEndHint(file)}`)
      if (decisions.length < parsed.value.length)
        return broken(`decision ${decisions.length + 1} is invalid or lacks the required votes`)
      for (const { number, id } of recordedDecisions.values()) {
        if (decisions[number - 1]?.id === id) continue
        return broken(
          `decisions are missing: the ledger records ${shortId(id)} as decision ${number}, but the export lacks it`,
        )
      }
      // Every version that dates its exports also writes this file.
      if (!note)
        return exported ? broken(`the file \`${decisionsHeadName}\` is missing`) : 'unproven'
      const head = readDecisionsHead(Buffer.from(note).toString('utf8'), {
        name: logOrigin(site, federation, epoch),
        publicKey: fromHex(logKey) ?? new Uint8Array(),
      })
      if (!head)
        return broken(
          `the file \`${decisionsHeadName}\` is not signed with the log key${lineEndHint(note)}`,
        )
      // After a downgrade, 0.5.0 rewrites the decisions without consents, and leaves the head.
      const isRewritten = head.consents > 0 && !decisions.some((one) => one.consents?.length)
      const missing = whyIncomplete(isRewritten ? { ...head, consents: 0 } : head, decisions)
      if (missing !== undefined) return broken(`${missing}; ask for a new export`)
      return isRewritten || head.entries < size ? 'unproven' : 'complete'
    },
  }
}

/** [GOVERN-12] A site loses no decision within an epoch. */
export function checkDecisionHistory(
  newest: readonly AuditedLog[],
  earlier: readonly AuditedLog[],
): Finding[] {
  return newest.flatMap(({ site, epoch, size, decisions }): Finding[] => {
    const lost = earlier
      .filter((old) => old.site === site && old.epoch === epoch && old.size < size)
      .flatMap((old) => old.decisions)
      .find(({ id, index }) => decisions[index]?.id !== id)
    if (!lost) return []
    const detail = `decisions are missing: an earlier export has decision ${shortId(lost.id)}`
    return [{ site, index: undefined, rule: 'I14', detail }]
  })
}

/** Returns each decision once, oldest first. */
export function reportDecisions(logs: readonly LogSummary[]): DecisionReport[] {
  const all = logs.flatMap(({ site, decisions }) =>
    decisions.map((one) => ({ ...one, site, last: decisions[one.index - 1] })),
  )
  return Array.from(
    Map.groupBy(all, ({ id }) => id),
    ([id, copies]) => {
      const { motion, last } = copies[0]!
      const consents = copies.flatMap((one) => one.consents ?? [])
      return {
        id,
        motion,
        votes: [...new Set(consents.map(({ site }) => site))].sort(compareBytes),
        votesUnrecorded: unrecordedVotes({ motion, consents }, last),
        signers: [...new Set(copies.flatMap(({ votes }) => votes.map(({ site }) => site)))],
        adoptedBy: copies.map(({ site }) => site),
      }
    },
  ).sort(({ motion: a }, { motion: b }) => a.term - b.term || a.version - b.version)
}

export function decisionText({ id, motion, votes, votesUnrecorded }: DecisionReport): string {
  const listed = (sites: readonly string[]): string => sites.join(', ') || 'none'
  const voted =
    votes.length > 0
      ? `voted for by ${votesText(votes, votesUnrecorded)}`
      : 'whose votes were not recorded'
  return (
    `${isRecovery(motion) ? 'recovery' : 'decision'} ${shortId(id)}, ${voted}: ` +
    `governors ${listed(governorsOf(motion))} (threshold ${motion.threshold}); witnesses ` +
    `${listed(motion.witnesses)}; authorities ${listed(motion.authorities)}; expelled ` +
    listed(motion.expelled.map(({ site }) => site))
  )
}

/** [GOVERN-11] An export of 0.5.0 or earlier has no head, so its absence is not a violation. */
export function omissionNotes(sites: readonly SiteName[]): string[] {
  if (sites.length === 0) return []
  return [
    `decisions may be missing for ${sites.join(', ')}: the file \`${decisionsHeadName}\` is absent or ` +
      'outdated; ask for a new export',
  ]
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
      notes.push(`${site} has not adopted decision ${shortId(latest.id)} as of its export`)
    for (const debtor of barred) {
      if ((limits.get(directionKey(site, debtor)) ?? 0n) === 0n) continue
      notes.push(`${site} still grants credit to ${debtor}, which is expelled or excluded`)
    }
  }
  return notes
}
