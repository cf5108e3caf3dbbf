// Decides whether votes adopt a motion, and applies decisions to a ledger's tables. The daemon and
// the offline audit use the same functions. Invariant: nothing here changes the log or its book.

import { decode, encode, malformed, type Malformed } from '../../base/encoding.ts'
import { compareBytes, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { ok, type Outcome } from '../../base/outcome.ts'
import { shaped, unshape } from '../../base/shape.ts'
import type { View } from '../../base/tables.ts'
import { erasOf } from './keys.ts'
import {
  ballotNotesMax,
  ballotShape,
  governorsOf,
  isRecovery,
  motionId,
  readConsent,
  readVote,
  whyInvalid,
  type Ballot,
  type Consent,
  type Motion,
  type Vote,
  type VotingKeys,
} from './motion.ts'
import { councilOf, entryKey, openHead, type Decision, type LedgerTables } from './tables.ts'

type Ledger = View<LedgerTables>

/** The file of an export that lists the decisions. */
export const decisionsName = 'decisions'
export const decisionsBytesMax = 64 * 1024 * 1024
/** [GOVERN-12] Marks an item of a `heads` statement as a decision. No log has this origin. */
export const decisionOrigin = 'gridnode/v1/decision'

export interface Electorate {
  readonly voters: readonly SiteName[]
  readonly needed: number
}

/** [GOVERN-2] Returns who decides on a motion, or undefined if it cannot be the next decision. */
export function electorateOf(view: Ledger, motion: Motion): Electorate | undefined {
  return electorateAfter(view, councilOf(view), motion)
}

function electorateAfter(
  view: Ledger,
  last: Decision | undefined,
  motion: Motion,
): Electorate | undefined {
  const { federation, founder } = openHead(view)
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
  const keys = votingKeys(view, councilOf(view), motion)
  return votes.flatMap((note) => readVote(note, keys) ?? []).filter((one) => one.motion === id)
}

/**
 * [GOVERN-10] Returns `known` and the authentic consents of a ballot, one per site.
 *
 * @param last the decision that the motion follows
 */
export function mergeConsents(
  view: Ledger,
  last: Decision | undefined,
  { motion, votes }: Ballot,
  known: readonly Consent[] = [],
): Consent[] {
  const [id, keys] = [motionId(motion), votingKeys(view, last, motion)]
  const bySite = new Map(known.map((one) => [one.site, one]))
  for (const note of votes) {
    const consent = readConsent(note, (site) => (bySite.has(site) ? [] : keys(site)))
    if (consent?.motion === id) bySite.set(consent.site, consent)
  }
  return [...bySite.values()].sort((a, b) => compareBytes(a.site, b.site))
}

/** Adds the authentic consents among `votes` to an adopted decision. */
export function recordConsents(view: Ledger, decision: Decision, { votes }: Ballot): void {
  const { index, motion, consents: known = [] } = decision
  const consents = mergeConsents(view, precedingDecision(view, decision), { motion, votes }, known)
  if (consents.length === known.length) return
  view.put('decisions', entryKey(index), { ...decision, consents })
  if (councilOf(view)?.index === index) view.put('council', 'federation', { ...decision, consents })
}

export function precedingDecision(view: Ledger, { index }: Decision): Decision | undefined {
  return index === 0 ? undefined : view.get('decisions', entryKey(index - 1))
}

/** Returns how many of the votes that a decision needed are not among its consents. */
export function unrecordedVotes(
  { motion, consents = [] }: Pick<Decision, 'motion' | 'consents'>,
  last: Pick<Decision, 'motion'> | undefined,
): number {
  const voted = new Set(consents.map(({ site }) => site))
  if (isRecovery(motion)) return governorsOf(motion).filter((site) => !voted.has(site)).length
  return Math.max(0, (last?.motion.threshold ?? 1) - voted.size)
}

function votingKeys(view: Ledger, last: Decision | undefined, motion: Motion): VotingKeys {
  const voters = electorateAfter(view, last, motion)?.voters ?? []
  const { governors } = (motion.after !== '' && last?.motion) || motion
  return (site) => {
    const counts = voters.includes(site) || (isRecovery(motion) && site === openHead(view).site)
    const member = counts && view.get('ledgerMembers', site)
    const eras = member ? erasOf(member) : []
    const key = governors.find((one) => one.site === site)?.key
    const oldest = eras.findIndex(({ keys }) => keys.statement === key)
    return oldest < 0 ? eras : eras.slice(0, oldest + 1)
  }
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
export function adoptMotion(
  view: Ledger,
  motion: Motion,
  votes: readonly Vote[],
  consents: readonly Consent[] = [],
): boolean {
  const electorate = electorateOf(view, motion)
  const proof = electorate && quorumIn(votes, 'commit', electorate)
  if (!proof) return false
  const isOwn = ({ site, step }: Vote): boolean => site === openHead(view).site && step === 'commit'
  if (isRecovery(motion) && !proof.some(isOwn)) {
    const own = votes.find(isOwn)
    if (!own) return false
    proof.push(own)
  }
  // Nothing below can fail.
  const index = (councilOf(view)?.index ?? -1) + 1
  const decision = { id: motionId(motion), index, motion, votes: proof, consents }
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

/** Adds the consents of an export to the replayed decisions, once all keys are known. */
export function replayConsents(view: Ledger, ballots: readonly Ballot[]): void {
  for (const decision of decisionsOf(view)) {
    const ballot = ballots[decision.index]
    if (ballot) recordConsents(view, decision, ballot)
  }
}

/** Returns the adopted decisions, oldest first. */
export function decisionsOf(view: Pick<Ledger, 'entries'>): Decision[] {
  return Array.from(view.entries('decisions'), ([, one]) => one).sort((a, b) => a.index - b.index)
}

/** The consents follow the votes. Only an open ballot can exceed the limit. */
export function ballotOf({ motion, votes, consents = [] }: Omit<Decision, 'id' | 'index'>): Ballot {
  return { motion, votes: [...votes, ...consents].slice(0, ballotNotesMax).map(({ note }) => note) }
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
  { authorities, former }: Pick<Motion, 'authorities' | 'former'>,
  { from, e, n }: { readonly from: SiteName; readonly e: number; readonly n: number },
): boolean {
  return (
    authorities.includes(from) ||
    former.some((last) => last.site === from && (e - last.e || n - last.n) <= 0)
  )
}
