// Decides whether votes adopt a motion, and applies decisions to a ledger's tables. The daemon and
// the offline audit use the same functions. Invariant: nothing here changes the log or its book.

import { decode, encode, malformed, type Malformed } from '../../base/encoding.ts'
import type { SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import { shaped, unshape } from '../../base/shape.ts'
import type { View } from '../../base/tables.ts'
import { erasOf } from './keys.ts'
import {
  ballotShape,
  governorsOf,
  isRecovery,
  motionId,
  readVote,
  whyInvalid,
  type Ballot,
  type Motion,
  type Vote,
} from './motion.ts'
import { councilOf, entryKey, openHead, type Decision, type LedgerTables } from './tables.ts'

type Ledger = View<LedgerTables>

/** The file of an export that lists the decisions. */
export const decisionsName = 'decisions'
export const decisionsBytesMax = 64 * 1024 * 1024

export interface Electorate {
  readonly voters: readonly SiteName[]
  readonly needed: number
}

/** [GOVERN-2] Returns who decides on a motion, or undefined if it cannot be the next decision. */
export function electorateOf(view: Ledger, motion: Motion): Electorate | undefined {
  const { federation, founder } = openHead(view)
  const last = councilOf(view)
  if (motion.fed !== federation) return undefined
  if (isRecovery(motion)) {
    const term = last?.motion.term ?? 0
    const winsTie = motion.term === term && last?.motion.after === '' && motionId(motion) < last.id
    const voters = governorsOf(motion)
    return motion.term > term || winsTie ? { voters, needed: voters.length } : undefined
  }
  if (!last) return motion.after === '' ? { voters: [founder], needed: 1 } : undefined
  const { term, version, threshold } = last.motion
  const isNext = motion.after === last.id && motion.term === term && motion.version === version + 1
  return isNext ? { voters: governorsOf(last.motion), needed: threshold } : undefined
}

/** [GOVERN-3] Returns the authentic votes of a ballot that count at this site. */
export function validVotes(view: Ledger, { motion, votes }: Ballot): Vote[] {
  const id = motionId(motion)
  const voters = electorateOf(view, motion)?.voters ?? []
  const { governors } = (motion.after !== '' && councilOf(view)?.motion) || motion
  const erasFor = (site: SiteName): ReturnType<typeof erasOf> => {
    const counts = voters.includes(site) || (isRecovery(motion) && site === openHead(view).site)
    const member = counts && view.get('ledgerMembers', site)
    const eras = member ? erasOf(member) : []
    const key = governors.find((one) => one.site === site)?.key
    const oldest = eras.findIndex(({ keys }) => keys.statement === key)
    return oldest < 0 ? eras : eras.slice(0, oldest + 1)
  }
  return votes.flatMap((note) => readVote(note, erasFor) ?? []).filter((one) => one.motion === id)
}

/** Returns the votes of the highest round in which enough voters took `step` on one motion. */
export function quorumIn(
  votes: readonly Vote[],
  step: Vote['step'],
  { voters, needed }: Electorate,
): Vote[] | undefined {
  const cast = votes.filter((vote) => vote.step === step).sort((a, b) => b.round - a.round)
  for (const { round, motion } of cast) {
    const same = cast.filter((vote) => vote.round === round && vote.motion === motion)
    const each = voters.flatMap((site) => same.find((vote) => vote.site === site) ?? [])
    if (each.length >= needed) return each
  }
  return undefined
}

/** [GOVERN-2] Adopts a valid motion if its verified votes suffice. Returns whether it did. */
export function adoptMotion(view: Ledger, motion: Motion, votes: readonly Vote[]): boolean {
  const electorate = electorateOf(view, motion)
  const proof = electorate && quorumIn(votes, 'commit', electorate)
  if (!proof) return false
  const isOwn = ({ site, step }: Vote): boolean => site === openHead(view).site && step === 'commit'
  if (isRecovery(motion) && !proof.some(isOwn)) {
    const consent = votes.find(isOwn)
    if (!consent) return false
    proof.push(consent)
  }
  // Nothing below can fail.
  const index = (councilOf(view)?.index ?? -1) + 1
  const decision = { id: motionId(motion), index, motion, votes: proof }
  view.put('decisions', entryKey(index), decision)
  view.put('council', 'federation', decision)
  noteGrantors(view, motion)
  return true
}

/** [LEDGER-11] Permits the grants of a motion's current and former authorities in the log. */
export function noteGrantors(view: Ledger, motion: Motion): void {
  for (const site of [...motion.authorities, ...motion.former.map((one) => one.site)]) {
    if (!view.get('grantors', site)) view.put('grantors', site, { isUsed: false })
  }
}

/**
 * Adopts the remaining decisions of an export, up to the first that the known keys do not prove.
 * Returns the number of decisions that the ledger then has.
 */
export function replayDecisions(view: Ledger, ballots: readonly Ballot[]): number {
  let count = (councilOf(view)?.index ?? -1) + 1
  for (const ballot of ballots.slice(count)) {
    if (whyInvalid(ballot.motion) !== undefined) break
    if (!adoptMotion(view, ballot.motion, validVotes(view, ballot))) break
    count++
  }
  return count
}

/** Returns the adopted decisions, oldest first. */
export function decisionsOf(view: Pick<Ledger, 'entries'>): Decision[] {
  return Array.from(view.entries('decisions'), ([, one]) => one).sort((a, b) => a.index - b.index)
}

export function ballotOf({ motion, votes }: Pick<Decision, 'motion' | 'votes'>): Ballot {
  return { motion, votes: votes.map(({ note }) => note) }
}

/** Formats the `decisions` file: one line of canonical JSON per decision. */
export function decisionsText(decisions: readonly Decision[]): string {
  return decisions.map((one) => `${encode(unshape(ballotOf(one)))}\n`).join('')
}

/** Parses the `decisions` file, checking only the syntax. */
export function readDecisions(content: string): Outcome<readonly Ballot[], Malformed> {
  const lines = content.split('\n')
  if (lines.pop() !== '') return malformed('the text does not end in a newline')
  const ballots: Ballot[] = []
  for (const line of lines) {
    const value = decode(line, { bytesMax: limits.messageBytes })
    const ballot = value.ok ? shaped(ballotShape, value.value) : value
    if (!ballot.ok) return malformed(`line ${ballots.length + 1}: ${ballot.refusal.detail}`)
    ballots.push(ballot.value)
  }
  return ok(ballots)
}

/** [GOVERN-5] Returns the members that a motion excludes because of who admitted them. */
export function excludedBy(view: Ledger, { expelled }: Pick<Motion, 'expelled'>): SiteName[] {
  const admitted = Map.groupBy(view.entries('ledgerAdmissions'), ([, { sponsor }]) => sponsor)
  const by = (sponsor: SiteName): SiteName[] =>
    (admitted.get(sponsor) ?? []).map(([, { site }]) => site).filter((site) => site !== sponsor)
  const excluded = new Set<SiteName>()
  for (const { site, kept } of expelled) {
    const stay = new Set(kept)
    for (const one of by(site)) if (!stay.has(one)) excluded.add(one)
  }
  // The iteration also visits the sites that it adds.
  for (const site of excluded) for (const one of by(site)) excluded.add(one)
  return [...excluded]
}

/** [GOVERN-4] Returns whether a decision honors the grant at this position. */
export function honorsGrant(
  { authorities, former }: Motion,
  { from, e, n }: { readonly from: SiteName; readonly e: number; readonly n: number },
): boolean {
  return (
    authorities.includes(from) ||
    former.some((last) => last.site === from && (e - last.e || n - last.n) <= 0)
  )
}
