// Collects votes on open motions, and casts this site's own [GOVERN-6]. An operator supports a
// motion; once a quorum supports it in one round, the daemons commit to it.
//
// Invariants: a governor supports one motion per round, in increasing rounds. It commits only if it
// has not supported in a later round. Once it knows a quorum of support, it supports only the motion
// of the latest such quorum. Two competing motions therefore cannot both be adopted.

import { compareBytes, type Hash, type SiteName } from '../../../base/ids.ts'
import {
  adoptMotion,
  electorateOf,
  mergeConsents,
  quorumIn,
} from '../../../rules/ledger/decisions.ts'
import {
  governorsOf,
  isRecovery,
  motionId,
  sealConsent,
  sealVote,
  type Motion,
  type Vote,
} from '../../../rules/ledger/motion.ts'
import { councilOf } from '../../../rules/ledger/tables.ts'
import { isDistrusted } from '../../ledger/credit-limits.ts'
import { whyNoPublicStatements } from '../../links/readiness.ts'
import type { OpenBallot } from '../../model/relation-records.ts'
import { count, type Turn } from '../../model/turn.ts'
import { applyExpulsions } from './standing.ts'

type View = Turn['view']

const recoveriesMax = 16
/** Keeps a dishonest governor from using up the round numbers of the others. */
const roundsAheadMax = 1_000

export function openBallots(view: Pick<View, 'entries'>): OpenBallot[] {
  return Array.from(view.entries('ballots'), ([, one]) => one).sort((a, b) =>
    compareBytes(a.id, b.id),
  )
}

/** Stores verified votes on a valid motion and the consents among `notes`, and adopts it if they suffice. */
export function addVotes(
  turn: Turn,
  motion: Motion,
  added: readonly Vote[],
  notes: readonly string[],
): void {
  const { view } = turn
  const id = motionId(motion)
  const ballot = view.get('ballots', id)
  const votes = [...(ballot?.votes ?? [])]
  const known = votes.length + (ballot?.consents?.length ?? 0)
  const consents = mergeConsents(view, councilOf(view), { motion, votes: notes }, ballot?.consents)
  for (const vote of added) {
    const isSame = ({ site, round, step }: Vote): boolean =>
      site === vote.site && round === vote.round && step === vote.step
    // The first decision of a term has no rounds.
    const isUseful = motion.after !== '' || (vote.round === 0 && vote.step === 'commit')
    if (isUseful && !votes.some(isSame)) votes.push(vote)
  }
  if (votes.length + consents.length === known) return
  const before = councilOf(view)?.motion
  if (adoptMotion(view, motion, votes, consents)) {
    count(turn, 'decisions_adopted')
    applyExpulsions(turn, { before, after: motion })
  } else view.put('ballots', id, { id, motion, votes, consents })
  dropObsolete(turn)
}

/** Casts the operator's vote, which replaces an earlier one on a competing motion. */
export function voteFor(turn: Turn, motion: Motion): void {
  const { site, signer } = turn.self
  const { note } = sealConsent({ motion: motionId(motion), site }, signer.statement)
  if (motion.after === '')
    return addVotes(turn, motion, [ownStep(turn, motion, 'commit', 0)], [note])
  support(turn, motion)
  addVotes(turn, motion, [], [note])
  continueVoting(turn)
}

/** [GOVERN-8] Adopts the sponsor's recovery, for which this site's operator has not voted. */
export function followRecovery(turn: Turn, motion: Motion): void {
  cast(turn, motion, 'commit', 0)
}

/**
 * Returns the sites whose operators have voted for an open motion. A daemon acts by itself only
 * after a quorum, so until then every note counts.
 */
export function votersOf(view: View, { motion, votes, consents = [] }: OpenBallot): SiteName[] {
  const notes = motion.after !== '' && latestQuorum(view) ? consents : votes
  return [...new Set(notes.map(({ site }) => site))]
}

/** Returns the motion that a quorum has supported, which must be adopted before any other. */
export function leadingMotion(view: View): Hash | undefined {
  return latestQuorum(view)?.[0]?.motion
}

/** Casts the votes that follow from those of the operators. */
export function continueVoting(turn: Turn): void {
  const { view, self } = turn
  const council = councilOf(view)
  if (!council || !governorsOf(council.motion).includes(self.site)) return
  // [DELIVER-8] A restored site first receives its own earlier votes from its peers.
  if (whyNoPublicStatements(turn)) return
  const chosen = view.get('ballots', leadingMotion(view) ?? ownVote(turn, 'support')?.motion ?? '')
  if (!chosen) return
  support(turn, chosen.motion)
  const [lead] = latestQuorum(view) ?? []
  const isDue =
    lead?.motion === chosen.id &&
    lead.round >= (ownVote(turn, 'support')?.round ?? 0) &&
    lead.round > (ownVote(turn, 'commit')?.round ?? -1)
  if (isDue) cast(turn, chosen.motion, 'commit', lead.round)
}

/** Joins the highest round in which the motion has support, or opens this site's next round. */
function support(turn: Turn, motion: Motion): void {
  const id = motionId(motion)
  const own = ownVote(turn, 'support')
  const least = (own?.round ?? 0) + (own?.motion === id ? 0 : 1)
  const rounds = (turn.view.get('ballots', id)?.votes ?? []).map((vote) => vote.round)
  const highest = Math.max(least, ...rounds.filter((one) => one <= least + roundsAheadMax))
  const round = Math.max(highest, latestQuorum(turn.view)?.[0]?.round ?? 0)
  if (round !== own?.round && Number.isSafeInteger(round)) cast(turn, motion, 'support', round)
}

function cast(turn: Turn, motion: Motion, step: Vote['step'], round: number): void {
  addVotes(turn, motion, [ownStep(turn, motion, step, round)], [])
}

function ownStep({ self }: Turn, motion: Motion, step: Vote['step'], round: number): Vote {
  return sealVote({ motion: motionId(motion), site: self.site, round, step }, self.signer.statement)
}

/** Returns the governors' votes on the next decision, latest round first. */
function roundVotes(view: View): Vote[] {
  return openBallots(view)
    .flatMap(({ motion, votes }) => (motion.after === '' ? [] : votes))
    .sort((a, b) => b.round - a.round)
}

function ownVote({ view, self }: Turn, step: Vote['step']): Vote | undefined {
  return roundVotes(view).find((vote) => vote.site === self.site && vote.step === step)
}

function latestQuorum(view: View): Vote[] | undefined {
  const motion = councilOf(view)?.motion
  if (!motion) return undefined
  const electorate = { voters: governorsOf(motion), needed: motion.threshold }
  return quorumIn(roundVotes(view), 'support', electorate)
}

/** Retains each governor's latest votes, the latest quorum of support, and a few recoveries. */
export function dropObsolete({ view, self }: Turn): void {
  for (const { id, motion } of openBallots(view)) {
    if (!electorateOf(view, motion)) view.remove('ballots', id)
  }
  const latest = Map.groupBy(roundVotes(view), ({ site, step }) => `${site} ${step}`)
  const isOwn = ({ votes }: OpenBallot): boolean => votes.some(({ site }) => site === self.site)
  const recoveries = openBallots(view)
    .filter(({ motion }) => isRecovery(motion))
    .filter(({ votes }) => votes.some(({ site }) => !isDistrusted(view, site)))
    .sort((a, b) => Number(isOwn(b)) - Number(isOwn(a)))
    .slice(0, recoveriesMax)
  const retained = new Set(
    [
      ...Array.from(latest.values(), (votes) => votes[0]!),
      ...(latestQuorum(view) ?? []),
      ...recoveries.flatMap(({ votes }) => votes),
    ].map(({ note }) => note),
  )
  for (const ballot of openBallots(view)) {
    const votes = ballot.votes.filter(({ note }) => retained.has(note))
    // A consent is withdrawn with the site's last vote for the motion.
    const { consents: given = [] } = ballot
    const consents = given.filter(({ site }) => votes.some((one) => one.site === site))
    if (votes.length === 0) view.remove('ballots', ballot.id)
    else if (votes.length < ballot.votes.length || consents.length < given.length)
      view.put('ballots', ballot.id, { ...ballot, votes, consents })
  }
}
