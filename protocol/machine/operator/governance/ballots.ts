// Distributes decisions and open ballots [GOVERN-7]. Each summary names the sender's latest decision
// and a hash of its open votes, and the receiver sends whatever the sender may be missing.

import { sha256Hex } from '../../../base/crypto.ts'
import { compareBytes, type SiteName } from '../../../base/ids.ts'
import { hourMs } from '../../../base/units.ts'
import {
  ballotOf,
  decisionsOf,
  electorateOf,
  precedingDecision,
  quorumIn,
  recordConsents,
  unrecordedVotes,
  validVotes,
} from '../../../rules/ledger/decisions.ts'
import {
  governorsOf,
  isRecovery,
  motionId,
  motionText,
  whyInvalid,
  type Ballot,
  type Motion,
} from '../../../rules/ledger/motion.ts'
import { councilOf, type Decision } from '../../../rules/ledger/tables.ts'
import { recordDecisions } from '../../ledger/record-decisions.ts'
import { isNear, reach } from '../../links/reach.ts'
import type { MessageOf } from '../../model/messages.ts'
import { count, send, type Turn } from '../../model/turn.ts'
import { addVotes, continueVoting, followRecovery, openBallots } from './voting.ts'

type View = Turn['view']
type Position = Pick<MessageOf<'summary'>, 'decision' | 'votes'>

/** The decisions of a term fit in one message. */
const termBytesMax = 3 * 1024 * 1024
const proofBytesMax = 9 * 1024
/** Keeps a recovery from using up the term numbers. */
const termsAheadMax = 1_000
/** Limits the signatures that one message makes this site verify. */
const completedMax = 8

/** Returns the governance fields of a summary. Each is absent if there is nothing to compare. */
export function positionOf(view: View): Position {
  const decision = councilOf(view)?.id
  const notes = openBallots(view).flatMap(({ motion, votes }) =>
    votes
      .filter(({ site }) => !isRecovery(motion) || governorsOf(motion).includes(site))
      .map(({ note }) => note),
  )
  const votes = notes.length > 0 && sha256Hex(notes.sort(compareBytes).join(''))
  return { ...(decision && { decision }), ...(votes && { votes }) }
}

export function onPosition(turn: Turn, from: SiteName, theirs: Position): void {
  const { view } = turn
  const own = positionOf(view)
  if (own.decision === theirs.decision) {
    if (view.get('dissenters', from)) view.remove('dissenters', from)
    if (view.get('joining', 'own')?.sponsor === from) view.remove('joining', 'own')
    if (own.votes === theirs.votes) return
  }
  sendBallots(turn, from, theirs)
}

function sendBallots(turn: Turn, to: SiteName, theirs: Position): void {
  const { view } = turn
  const term = currentTerm(view)
  const decided = term.slice(term.findIndex(({ id }) => id === theirs.decision) + 1).map(ballotOf)
  if (decided.length > 0) send(turn, to, { kind: 'ballots', decided })
  for (const open of openBallots(view)) {
    send(turn, to, { kind: 'ballots', decided: [], open: ballotOf(open) })
  }
}

function currentTerm(view: View): Decision[] {
  const all = decisionsOf(view)
  return all.slice(all.findLastIndex(({ motion }) => motion.after === ''))
}

/** Runs `work`, records any resulting decisions, and sends them and new votes to the neighbors. */
export function publishing(turn: Turn, work: () => void): void {
  const before = positionOf(turn.view)
  work()
  recordDecisions(turn)
  const after = positionOf(turn.view)
  if (before.decision === after.decision && before.votes === after.votes) return
  for (const [peer] of turn.view.entries('links')) {
    if (isNear(turn, peer as SiteName)) sendBallots(turn, peer as SiteName, before)
  }
}

/** [GOVERN-8] Runs at startup. A site that has just joined takes its decisions from its sponsor. */
export function awaitSponsor({ view, self, now }: Turn): void {
  const sponsor = view.get('ledgerAdmissions', self.site)?.sponsor ?? self.site
  if (sponsor === self.site || councilOf(view) || !view.get('begun', 'own')?.isNew) return
  view.put('joining', 'own', { sponsor, untilEpochMs: now + hourMs })
}

function awaitedSponsor({ view, now }: Turn): SiteName | undefined {
  const joining = view.get('joining', 'own')
  if (!joining || now >= joining.untilEpochMs) return undefined
  const { sponsor } = joining
  return view.get('departed', sponsor) ? undefined : sponsor
}

export function onBallots(turn: Turn, from: SiteName, message: MessageOf<'ballots'>): void {
  const { view } = turn
  const { decided, open } = message
  if (message.wanted === 1) {
    return send(turn, from, { kind: 'ballots', decided: currentTerm(view).map(ballotOf) })
  }
  const sponsor = awaitedSponsor(turn)
  if (sponsor !== undefined && sponsor !== from) {
    if (reach(turn, sponsor)) send(turn, sponsor, { kind: 'ballots', decided: [], wanted: 1 })
    return
  }
  publishing(turn, () => {
    const known = new Set(decisionsOf(view).map(({ id }) => id))
    const isComplete = decided.every(
      (ballot) => known.has(motionId(ballot.motion)) || takeDecision(turn, from, ballot),
    )
    for (const ballot of decided.slice(-completedMax)) completeDecision(view, ballot)
    if (open) takeVotes(turn, open)
    else if (isComplete && sponsor !== undefined) view.remove('joining', 'own')
    continueVoting(turn)
  })
}

/** [GOVERN-10] A decision is valid without its consents, so the first copy may lack some. */
function completeDecision(view: View, ballot: Ballot): void {
  const id = motionId(ballot.motion)
  const decision = decisionsOf(view).find((one) => one.id === id)
  if (decision && unrecordedVotes(decision, precedingDecision(view, decision)) > 0)
    recordConsents(view, decision, ballot)
}

/** Returns whether this site has adopted the decision. */
function takeDecision(turn: Turn, from: SiteName, ballot: Ballot): boolean {
  const { view, now } = turn
  const { motion } = ballot
  const id = motionId(motion)
  takeVotes(turn, ballot)
  const electorate = electorateOf(view, motion)
  if (electorate && isRecovery(motion) && awaitedSponsor(turn) === from) {
    const votes = view.get('ballots', id)?.votes ?? []
    if (quorumIn(votes, 'commit', electorate)) followRecovery(turn, motion)
  }
  if (councilOf(view)?.id === id) return true
  const isRival = ({ motion: own }: Decision): boolean =>
    own.term === motion.term && own.after === motion.after
  if (!view.get('dissenters', from) && currentTerm(view).some(isRival)) {
    view.put('dissenters', from, now)
  }
  return false
}

function takeVotes(turn: Turn, ballot: Ballot): void {
  const { view } = turn
  const { motion } = ballot
  if (!electorateOf(view, motion)) return
  if (whyUnacceptable(view, motion) !== undefined) return count(turn, 'ballots_refused')
  const known = new Set(view.get('ballots', motionId(motion))?.votes.map(({ note }) => note))
  const votes = ballot.votes.filter((note) => !known.has(note))
  addVotes(turn, motion, validVotes(view, { motion, votes }), votes)
}

/** Returns why a motion is invalid or exceeds a limit. */
export function whyUnacceptable(view: View, motion: Motion): string | undefined {
  const earlier = motion.after === '' ? [] : currentTerm(view).map((one) => one.motion)
  const bytes = earlier.reduce((sum, one) => sum + motionText(one).length + proofBytesMax, 0)
  if (bytes > termBytesMax) return 'the limit of decisions is reached; continue with --recover'
  const termMax = (councilOf(view)?.motion.term ?? 0) + termsAheadMax
  return motion.term > termMax ? 'the term is too high' : whyInvalid(motion)
}
