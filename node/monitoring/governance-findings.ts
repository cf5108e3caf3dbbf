// Health checks and log lines for new members, open motions, and members that do not follow the
// federation's decisions.

import type { SiteName } from '../../protocol/base/ids.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { isDistrusted, isExpelled } from '../../protocol/machine/ledger/credit-limits.ts'
import { governorsOf, shortId } from '../../protocol/rules/ledger/motion.ts'
import { councilOf, openHead } from '../../protocol/rules/ledger/tables.ts'
import { sorted, viewOf } from '../loop/tables.ts'
import type { DriverFinding as Found } from '../scheduler/driver.ts'
import type { Logger } from '../system/logger.ts'
import { governanceView } from '../views/site/governance-view.ts'
import type { HealthFacts } from './health-facts.ts'

type Facts = Pick<HealthFacts, 'tables' | 'self'>

const command = 'gridnode sites federation'
const namesMax = 16

export const governanceChecks = {
  new_members: ({ tables }: Facts) => checkMembers(tables, true),
  unapproved_members: ({ tables }: Facts) => checkMembers(tables, false),

  motions({ tables }: Facts): Found | undefined {
    const due = governanceView(tables).motions.filter(({ awaitsVote }) => awaitsVote)
    const [first] = due
    if (!first) return undefined
    const kind = first.isRecovery ? 'recovery' : 'motion'
    return {
      text: `${kind} ${shortId(first.id)} of ${listText(first.votes)} awaits this site's vote`,
      todo: command,
      count: due.length,
    }
  },

  governance({ tables, self }: Facts): Found | undefined {
    const view = viewOf(tables)
    const expulsion = expulsionFinding({ tables, self })
    if (expulsion) return expulsion
    const todo = `${command} policy --recover --governor SITE`
    const dissenters = sorted(tables, 'dissenters')
      .map(([site]) => site as SiteName)
      .filter((site) => !isDistrusted(view, site))
    if (dissenters.length > 0) {
      return { text: `members follow a different policy decision: ${listText(dissenters)}`, todo }
    }
    const motion = councilOf(view)?.motion
    const governors = motion ? governorsOf(motion) : [openHead(view).founder]
    const gone = governors.filter((site) => view.get('departed', site))
    if (governors.length - gone.length >= (motion?.threshold ?? 1)) return undefined
    return { text: `the federation's policy cannot change without ${listText(gone)}`, todo }
  },
}

export function expulsionFinding({ tables, self }: Facts): Found | undefined {
  if (isExpelled(viewOf(tables), self.site)) {
    return { text: 'the governors have expelled this site from the federation', todo: command }
  }
  // The governors may disconnect this site before it receives their decision.
  const expulsion = governanceView(tables).motions.find(({ expelled }) =>
    expelled.some(({ site }) => site === self.site),
  )
  return (
    expulsion && {
      text: `${listText(expulsion.votes) || 'governors'} voted to expel this site`,
      todo: command,
    }
  )
}

/** A member that the governors have excluded, or that this site has blocked, causes no warning. */
function checkMembers(tables: Tables, isDecided: boolean): Found | undefined {
  const { decision, newMembers } = governanceView(tables)
  const excluded = new Set(decision?.excluded)
  const members = newMembers
    .filter(({ site }) => !viewOf(tables).get('blocked', site))
    .filter(({ site, state }) => (state === 'new' || excluded.has(site)) === isDecided)
  const [newest] = members
  if (!newest) return undefined
  const names = listText(
    members.map(({ site, sponsor, state }) => {
      const why = state === 'excluded' ? '; excluded with it' : ''
      return `${site} (admitted by ${sponsor}${why})`
    }),
  )
  return {
    text: `new members${isDecided ? '' : ' exchange no jobs or credit with this site until approved'}: ${names}`,
    todo:
      newest.state === 'excluded'
        ? `${command} retire ${newest.site}`
        : newest.state === 'new'
          ? `it is approved; to refuse it: ${command} retire ${newest.site}`
          : `${command} approve ${newest.site}, or block it to decline`,
    count: members.length,
    sinceEpochMs: newest.sinceEpochMs,
  }
}

export function listText(names: readonly string[]): string {
  const more = names.length > namesMax ? ` and ${names.length - namesMax} more` : ''
  return names.slice(0, namesMax).join(', ') + more
}

/** Returns a function that logs the members and the decision that are new since its last call. */
export function openMembershipLog(tables: Tables, logger: Logger): () => void {
  const known = new Set(sorted(tables, 'members').map(([site]) => site))
  let decision = councilOf(viewOf(tables))?.id
  return () => {
    const view = viewOf(tables)
    for (const [site, { state }] of view.entries('arrivals')) {
      if (known.has(site)) continue
      known.add(site)
      const sponsor = view.get('ledgerAdmissions', site)?.sponsor
      logger.info('a new member has joined the federation', { member: site, sponsor, state })
    }
    const council = councilOf(view)
    if (!council || council.id === decision) return
    decision = council.id
    logger.info("adopted a decision on the federation's policy", {
      motion: shortId(decision),
      governors: governorsOf(council.motion).join(),
      expelled: listText(council.motion.expelled.map(({ site }) => site)),
    })
  }
}
