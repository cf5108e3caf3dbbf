// Builds this site's view of the governors, the open motions and the new members.

import type { GovernanceView, MotionView, OpenMotion } from '../../../protocol/api/relations.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { isRetired } from '../../../protocol/machine/ledger/credit-limits.ts'
import { protocolGaps } from '../../../protocol/machine/links/protocols.ts'
import type { OpenBallot } from '../../../protocol/machine/model/relation-records.ts'
import { formerAuthorities } from '../../../protocol/machine/operator/governance/motions.ts'
import {
  leadingMotion,
  openBallots,
  votersOf,
} from '../../../protocol/machine/operator/governance/voting.ts'
import {
  electorateOf,
  excludedBy,
  precedingDecision,
  unrecordedVotes,
} from '../../../protocol/rules/ledger/decisions.ts'
import { policyChanges, type Policy } from '../../../protocol/rules/ledger/motion-text.ts'
import { governorsOf, isRecovery } from '../../../protocol/rules/ledger/motion.ts'
import {
  councilOf,
  openHead,
  policyOf,
  type Decision,
} from '../../../protocol/rules/ledger/tables.ts'
import { sorted, viewOf } from '../../loop/tables.ts'

type View = ReturnType<typeof viewOf>

export function governanceView(tables: Tables): GovernanceView {
  const view = viewOf(tables)
  const council = councilOf(view)
  return {
    ...(council && { decision: decisionView(view, council) }),
    motions: openBallots(view).flatMap((ballot) => openMotion(view, ballot) ?? []),
    newMembers: newMembersOf(tables),
    outdated: protocolGaps({ view, self: openHead(view) }).flatMap(({ site, isNewer }) =>
      isNewer ? [] : site,
    ),
  }
}

function decisionView(view: View, decision: Decision): MotionView {
  const last = precedingDecision(view, decision)
  return {
    ...motionView(view, decision, last?.motion),
    votes: (decision.consents ?? []).map(({ site }) => site),
    votesUnrecorded: unrecordedVotes(decision, last),
  }
}

function openMotion(view: View, ballot: OpenBallot): OpenMotion | undefined {
  const electorate = electorateOf(view, ballot.motion)
  if (!electorate) return undefined
  const { site } = openHead(view)
  const [council, leading, votes] = [councilOf(view), leadingMotion(view), votersOf(view, ballot)]
  const mayVote = isRecovery(ballot.motion) || (!leading && electorate.voters.includes(site))
  const former = formerAuthorities(view, ballot.motion.authorities)
  return {
    ...motionView(view, ballot, { ...(council?.motion ?? foundersPolicy(view)), former }),
    ...electorate,
    votes,
    votesUnrecorded: leading === ballot.id ? unrecordedVotes(ballot, council) : 0,
    awaitsVote: mayVote && !votes.includes(site),
  }
}

function motionView(
  view: View,
  { id, motion }: OpenBallot,
  before: Omit<Policy, 'excluded'> | undefined,
): Omit<MotionView, 'votes'> {
  const excluded = excludedBy(view, motion)
  return {
    id,
    isRecovery: isRecovery(motion),
    governors: governorsOf(motion),
    threshold: motion.threshold,
    witnesses: motion.witnesses,
    quorum: motion.quorum,
    authorities: motion.authorities,
    expelled: motion.expelled,
    excluded,
    ...(before && {
      changes: policyChanges({
        before: { ...before, excluded: excludedBy(view, before) },
        after: { ...motion, excluded },
      }),
    }),
  }
}

/** Before the first decision, the founder is in effect the only governor. */
function foundersPolicy(view: View): Omit<Policy, 'excluded'> {
  const site = openHead(view).founder
  const key = view.get('ledgerMembers', site)?.keys.statement ?? ''
  return { ...policyOf(view), governors: [{ site, key }], threshold: 1, former: [], expelled: [] }
}

/** Returns the newest member first. */
function newMembersOf(tables: Tables): GovernanceView['newMembers'] {
  const view = viewOf(tables)
  return sorted(tables, 'arrivals')
    .filter(([site]) => !isRetired(view, site as SiteName))
    .map(([site, arrival]) => ({
      site,
      sponsor: view.get('ledgerAdmissions', site)?.sponsor ?? '',
      ...arrival,
    }))
    .sort((a, b) => b.sinceEpochMs - a.sinceEpochMs)
}
