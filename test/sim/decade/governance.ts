// Changes the policy of a ten-year run: by the founder alone, by a majority of the governors, or by
// a recovery if too few of them remain.

import { openBallots } from '../../../protocol/machine/operator/governance/voting.ts'
import { isRecovery } from '../../../protocol/rules/ledger/motion.ts'
import type { Machine } from '../site/machine.ts'
import { policyDifferences } from './checks.ts'
import {
  ask,
  insist,
  operate,
  record,
  running,
  siteOf,
  viewOf,
  waitFor,
  type Federation,
} from './federation.ts'

interface Change {
  /** A site that loses its roles, but still votes. */
  readonly leaver?: Machine
  readonly expelled?: Machine
}

function drawRoles(federation: Federation, { leaver }: Change) {
  const witnesses = running(federation)
    .filter((one) => one !== leaver)
    .map(siteOf)
    .toSorted()
  const quorum = Math.floor((2 * witnesses.length) / 3) + 1
  const candidates = witnesses.filter((site) => !federation.policy.authorities.includes(site))
  return { witnesses, quorum, authorities: [federation.random.pick(candidates)] }
}

/** Sets a policy without governors. */
export function setFirstPolicy(federation: Federation): void {
  const policy = drawRoles(federation, {})
  insist(federation, federation.world.machines[0]!, { kind: 'policyRequested', policy })
  federation.policy = { ...federation.policy, ...policy }
  awaitAgreement(federation)
}

/** Makes the running members the governors and witnesses, and names another authority. */
export function changePolicy(federation: Federation, { leaver, expelled }: Change = {}): void {
  const { policy, world } = federation
  const roles = drawRoles(federation, { ...(leaver && { leaver }) })
  const change = {
    ...roles,
    governors: roles.witnesses,
    ...(expelled && { expel: siteOf(expelled) }),
  }
  const governors = policy.governors.length > 0 ? policy.governors : [siteOf(world.machines[0]!)]
  const present = running(federation).filter((one) => governors.includes(siteOf(one)))
  const majority = Math.floor(governors.length / 2) + 1
  const recover = present.length < majority
  const voters = recover ? running(federation) : present.slice(0, majority)
  for (const voter of voters) {
    // Nothing changes before the last vote.
    if (!recover) awaitAgreement(federation)
    operate(federation, voter, { verb: 'propose', change, recover })
  }
  federation.policy = {
    ...roles,
    governors: change.governors,
    expelled: [...policy.expelled, ...(change.expel ? [change.expel] : [])],
  }
  awaitAgreement(federation)
  record(federation, recover ? 'policy recoveries' : 'policy changes', voters[0]!)
}

/** A site that has missed a recovery, or lost it in a restore, needs its own operator's vote. */
export function awaitAgreement(federation: Federation, returned?: Machine): void {
  waitFor(federation, () => {
    const missed =
      returned && openBallots(viewOf(returned)).find(({ motion }) => isRecovery(motion))
    if (missed)
      ask(federation, returned, {
        kind: 'operatorRequested',
        asked: { verb: 'vote', motion: missed.id },
      })
    return policyDifferences(federation)
  })
}
