// Builds this site's view of the governors, the open motions and the new members.

import type { GovernanceView, MotionView } from '../../../protocol/api/relations.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { isRetired, outdatedMembers } from '../../../protocol/machine/ledger/credit-limits.ts'
import type { OpenBallot } from '../../../protocol/machine/model/relation-records.ts'
import { openBallots } from '../../../protocol/machine/operator/governance/voting.ts'
import { electorateOf, excludedBy } from '../../../protocol/rules/ledger/decisions.ts'
import { governorsOf, isRecovery } from '../../../protocol/rules/ledger/motion.ts'
import { councilOf } from '../../../protocol/rules/ledger/tables.ts'
import { sorted, viewOf } from '../../loop/tables.ts'

export function governanceView(tables: Tables): GovernanceView {
  const view = viewOf(tables)
  const council = councilOf(view)
  const motionView = ({ id, motion, votes }: OpenBallot): MotionView => ({
    id,
    isRecovery: isRecovery(motion),
    governors: governorsOf(motion),
    threshold: motion.threshold,
    witnesses: motion.witnesses,
    quorum: motion.quorum,
    authorities: motion.authorities,
    expelled: motion.expelled,
    excluded: excludedBy(view, motion),
    votes: [...new Set(votes.map(({ site }) => site))],
  })
  return {
    ...(council && { decision: motionView(council) }),
    motions: openBallots(view).flatMap((ballot) => {
      const electorate = electorateOf(view, ballot.motion)
      return electorate ? { ...motionView(ballot), ...electorate } : []
    }),
    newMembers: newMembersOf(tables),
    outdated: outdatedMembers(view),
  }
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
