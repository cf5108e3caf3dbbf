// Turns an operator's request into a motion or a vote, and reports what the motion still needs.

import { compareBytes, type SiteName } from '../../../base/ids.ts'
import { ok, refuse } from '../../../base/outcome.ts'
import { plural } from '../../../base/units.ts'
import {
  decisionsOf,
  electorateOf,
  excludedBy,
  honorsGrant,
} from '../../../rules/ledger/decisions.ts'
import { erasOf } from '../../../rules/ledger/keys.ts'
import {
  governorsOf,
  isRecovery,
  leastQuorum,
  leastThreshold,
  motionId,
  shortId,
  type Motion,
} from '../../../rules/ledger/motion.ts'
import { parseStatement } from '../../../rules/ledger/statement.ts'
import { councilOf, openHead, policyOf } from '../../../rules/ledger/tables.ts'
import { isCutOff, isExpelled, needsApproval } from '../../ledger/credit-limits.ts'
import { noMemberText } from '../../links/directory.ts'
import { whyNoPublicStatements, type NotReady } from '../../links/readiness.ts'
import type { PolicyChange, RelationRequest } from '../../model/relation-records.ts'
import type { Turn } from '../../model/turn.ts'
import { conflict, notFound, type OperatorResult } from '../responses.ts'
import { publishing, whyUnacceptable } from './ballots.ts'
import { leadingMotion, openBallots, voteFor } from './voting.ts'

type View = Turn['view']
type RequestOf<V> = Extract<RelationRequest, { readonly verb: V }>

export const notReadyMessages: Readonly<Record<NotReady['reason'], string>> = {
  quarantine: 'this site is in quarantine; run gridnode billing ledger recover',
  not_heard: "no peer has confirmed the state of this site's ledger yet; try again in 30 seconds",
}

/** Proposes a change. If another site has proposed the same, votes for that motion. */
export function propose(turn: Turn, { change, recover }: RequestOf<'propose'>): OperatorResult {
  const { view } = turn
  const { governors = [], witnesses = [], authorities = [], expel, readmit } = change
  for (const site of [...governors, ...witnesses, ...authorities, ...(expel ? [expel] : [])]) {
    if (!view.get('members', site)) return notFound(noMemberText(view, site))
    if (site !== expel && isCutOff(view, site)) return conflict(`${site} is retired or excluded`)
  }
  if (readmit && !isExpelled(view, readmit)) return notFound(`${readmit} is not expelled`)
  if (recover && governors.length === 0) return conflict('--recover requires --governor SITE')
  const drafted = draftMotion(view, change, recover)
  const last = councilOf(view)
  const isUnchanged = last !== undefined && contentOf(last.motion) === contentOf(drafted)
  const hasCurrentKeys = (motion: Motion): boolean =>
    drafted.governors.every(({ key }) => motion.governors.some((one) => one.key === key))
  // A motion for the unchanged policy revokes replaced keys, and rejects the open motions.
  const isRejection = !expel && openBallots(view).some(({ motion }) => !isRecovery(motion))
  const isRepeated =
    isUnchanged &&
    (recover
      ? isRecovery(last.motion) && view.count('dissenters') === 0
      : hasCurrentKeys(last.motion) && !isRejection)
  if (isRepeated) return progressOf(turn, last.motion)
  const same = openBallots(view).find(
    ({ motion }) =>
      motion.after === drafted.after &&
      contentOf(motion) === contentOf(drafted) &&
      (recover || !isUnchanged || hasCurrentKeys(motion)) &&
      whyUnfounded(view, motion) === undefined,
  )
  return castVote(turn, same?.motion ?? drafted)
}

/** Votes for the motion whose id starts with the given digits. */
export function vote(turn: Turn, { motion: prefix }: RequestOf<'vote'>): OperatorResult {
  const { view } = turn
  const [found, other] = [...openBallots(view), ...decisionsOf(view)].filter(({ id }) =>
    id.startsWith(prefix),
  )
  if (!found) return notFound(`motion ${prefix} is not open; run 'gridnode sites federation'`)
  if (other) return conflict(`several motions start with ${prefix}; specify more digits`)
  return (view.get('ballots', found.id) ? castVote : progressOf)(turn, found.motion)
}

function castVote(turn: Turn, motion: Motion): OperatorResult {
  const { view, self } = turn
  const voters = electorateOf(view, motion)?.voters ?? []
  const isVoter = voters.includes(self.site)
  if (!isVoter && !isRecovery(motion)) return conflict(onlyGovernorsText(voters))
  const invalid =
    whyUnacceptable(view, motion) ?? (isVoter ? whyUnfounded(view, motion) : undefined)
  if (invalid !== undefined) return conflict(invalid)
  const notReady = whyNoPublicStatements(turn)
  // The last remaining member has no peer that could confirm its ledger.
  if (notReady && !(notReady.reason === 'not_heard' && isRecovery(motion))) {
    return refuse({ code: notReady.reason, detail: notReadyMessages[notReady.reason] })
  }
  const leading = isRecovery(motion) ? undefined : leadingMotion(view)
  if (leading !== undefined && leading !== motionId(motion)) {
    return conflict(`the governors are adopting motion ${shortId(leading)}; try again afterward`)
  }
  publishing(turn, () => voteFor(turn, motion))
  return progressOf(turn, motion)
}

export function onlyGovernorsText(governors: readonly SiteName[]): string {
  return (
    `only ${governors.join(', ')} can set the federation policy; if that is no longer possible, ` +
    'run: gridnode sites federation policy --recover --governor SITE'
  )
}

function progressOf({ view }: Turn, motion: Motion): OperatorResult {
  const id = motionId(motion)
  const ballot = view.get('ballots', id)
  if (!ballot && !decisionsOf(view).some((one) => one.id === id)) {
    return conflict("too many recoveries are open; run 'gridnode sites federation'")
  }
  const { voters = [], needed = 0 } = (ballot && electorateOf(view, motion)) ?? {}
  const absent = voters.filter((voter) => !ballot?.votes.some(({ site }) => site === voter))
  const missing = needed - (voters.length - absent.length)
  const command = `gridnode sites federation vote ${shortId(id)}`
  const state = !ballot
    ? `is adopted as policy ${motion.version}`
    : missing > 0
      ? `needs ${plural(missing, 'more vote')} from ${absent.join(', ')}: ${command}`
      : 'has enough votes, and is adopted as soon as the governors have exchanged them'
  const left = isRecovery(motion) ? [`a recovery applies only at sites that run: ${command}`] : []
  const rival = openBallots(view).find((one) => one.id !== id && one.motion.after === motion.after)
  if (ballot && rival) {
    left.push(`it competes with motion ${shortId(rival.id)}; run 'gridnode sites federation'`)
  }
  return ok({ sids: [], note: id, detail: `motion ${shortId(id)} ${state}`, left })
}

/** The part of a motion that an operator chooses. */
function contentOf(motion: Motion): string {
  const { threshold, witnesses, quorum, authorities, expelled } = motion
  return JSON.stringify([
    [governorsOf(motion), threshold, witnesses, quorum, authorities],
    expelled.map(({ site, kept }) => [site, kept]),
  ])
}

/** Checks the generated parts of a motion, in which a proposer could hide a change. */
function whyUnfounded(view: View, motion: Motion): string | undefined {
  const known = { ...motion, former: formerAuthorities(view, motion.authorities) }
  const grantor = motion.former.find(({ site, e, n }) => !honorsGrant(known, { from: site, e, n }))
  if (grantor) return `the motion honors a grant of ${grantor.site} that this site does not have`
  const unknown = motion.expelled
    .flatMap(({ kept }) => kept)
    .find((one) => !view.get('members', one))
  if (unknown) return `the motion exempts ${unknown}, which this site does not know as a member`
  const roles = [...governorsOf(motion), ...motion.witnesses, ...motion.authorities]
  const excluded = excludedBy(view, motion).find((site) => roles.includes(site))
  if (excluded) {
    return (
      `the motion gives ${excluded} a role, but excludes it with its sponsor; remove it from ` +
      'the policy, or approve it before you propose the expulsion'
    )
  }
  return motion.after === '' ? undefined : whyRegressive(view, motion)
}

/** Keeps a motion from silently cancelling honored grants or restoring the vote of a revoked key. */
function whyRegressive(view: View, motion: Motion): string | undefined {
  const { former = [], governors = [] } = councilOf(view)?.motion ?? {}
  const dropped = former.find(({ site, e, n }) => !honorsGrant(motion, { from: site, e, n }))
  if (dropped) return `the motion cancels allocations that ${dropped.site} has granted`
  const stale = motion.governors.find(({ site, key }) => {
    const member = view.get('ledgerMembers', site)
    const newestFirst: string[] = member ? erasOf(member).map(({ keys }) => keys.statement) : []
    const oldest = governors.find((one) => one.site === site)?.key ?? ''
    const end = newestFirst.indexOf(oldest) + 1 || newestFirst.length
    return !newestFirst.slice(0, end).includes(key)
  })
  return stale && `the motion names a revoked or unknown key of ${stale.site}`
}

function draftMotion(view: View, change: PolicyChange, recover: boolean): Motion {
  const { federation, founder } = openHead(view)
  const last = councilOf(view)
  const policy = policyOf(view)
  const { expel, readmit } = change
  const listed = (sites: readonly SiteName[]): SiteName[] =>
    sites.filter((site) => site !== expel).sort(compareBytes)
  const governors = listed(change.governors ?? (last ? governorsOf(last.motion) : [founder]))
  const witnesses = listed(change.witnesses ?? policy.witnesses)
  const authorities = listed(change.authorities ?? policy.authorities)
  const expelled = (last?.motion.expelled ?? []).filter(({ site }) => site !== readmit)
  if (expel && !isExpelled(view, expel)) expelled.push({ site: expel, kept: keptOf(view, expel) })
  const hasSameGovernors = !change.governors && governors.length === last?.motion.governors.length
  const hasSameWitnesses = !change.witnesses && witnesses.length === policy.witnesses.length
  return {
    fed: federation,
    term: (last?.motion.term ?? 0) + (recover ? 1 : 0),
    after: recover ? '' : (last?.id ?? ''),
    // Dishonest governors may have used up the version numbers.
    version: (recover ? policy.version % 1_000_000 : policy.version) + 1,
    governors: governors.map((site) => ({
      site,
      key: view.get('ledgerMembers', site)?.keys.statement ?? '',
    })),
    threshold:
      change.threshold ??
      (hasSameGovernors ? last.motion.threshold : leastThreshold(governors.length)),
    witnesses,
    quorum: change.quorum ?? (hasSameWitnesses ? policy.quorum : leastQuorum(witnesses.length)),
    authorities,
    former: formerAuthorities(view, authorities),
    expelled,
  }
}

/** Returns the sites that a sponsor has admitted so far, except those that await approval here. */
function keptOf(view: View, sponsor: SiteName): SiteName[] {
  return Array.from(view.entries('ledgerAdmissions'), ([, admission]) => admission)
    .filter((one) => one.sponsor === sponsor && one.site !== sponsor)
    .map(({ site }) => site)
    .filter((site) => view.get('members', site))
    .filter((site) => !needsApproval(view, site))
    .sort(compareBytes)
}

/** [GOVERN-4] Returns the last honored grant of each site that is not among `authorities`. */
export function formerAuthorities(view: View, authorities: readonly SiteName[]): Motion['former'] {
  const current = councilOf(view)?.motion
  const last = new Map(current?.former.map((one) => [one.site, one]))
  for (const [, { note }] of view.entries('charter')) {
    const parsed = parseStatement(note)
    const grant = parsed.ok ? parsed.value.statement : undefined
    if (grant?.kind !== 'grant' || (current && !honorsGrant(current, grant))) continue
    const { from: site, e, n } = grant
    const known = last.get(site)
    if (!known || (e - known.e || n - known.n) > 0) last.set(site, { site, e, n })
  }
  return [...last.values()]
    .filter(({ site }) => !authorities.includes(site))
    .sort((a, b) => compareBytes(a.site, b.site))
}
