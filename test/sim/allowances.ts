// Checks allowances. A home's totals always equal the sums over its tranches and months, no user
// exceeds an allowance, and the users' final spending matches the site's ledger to the microcredit.

import type { SiteName } from '../../protocol/base/ids.ts'
import { draft, type View } from '../../protocol/base/tables.ts'
import { documentNow } from '../../protocol/machine/model/current-job.ts'
import type { CoreTables } from '../../protocol/machine/model/tables.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { UsersRules } from '../../protocol/rules/jobs/users/allowance.ts'
import { project } from './actors/allowance-draws.ts'
import { leavesOf } from './checks/accounting.ts'
import { requireThat } from './checks/oracle.ts'
import { holdSums } from './checks/sums.ts'
import type { Machine } from './site/machine.ts'

/** Returns every name that a job's cost is charged to: `physics`, `physics/ada` or `/ada`. */
function namesFor({ user, project: named }: Pick<JobDocument, 'user' | 'project'>): string[] {
  return named === project ? [`${project}/`, `${project}/${user}`] : [`/${user}`]
}

interface Sums {
  held: bigint
  spent: bigint
}

function sumsOf(site: SiteName, view: View<CoreTables>): Map<string, Sums> {
  const sums = new Map<string, Sums>()
  const add = (who: Pick<JobDocument, 'user' | 'project'>, held: bigint, spent: bigint): void => {
    for (const name of namesFor(who)) {
      const sum = sums.get(name) ?? { held: 0n, spent: 0n }
      sums.set(name, { held: sum.held + held, spent: sum.spent + spent })
    }
  }
  for (const [, { state, job, hold, cap }] of view.entries('homeTranches')) {
    const document = documentNow(view, job)
    if (state.kind === 'settled' || !document || document.allocation !== undefined) continue
    const paid = hold === '' ? 0n : (view.get('ledgerHolds', hold)?.accepted ?? 0n)
    add(document, cap - paid, 0n)
  }
  for (const [, used] of view.entries('usageMonths')) {
    if (used.home === site && used.user !== '' && !used.granted) add(used, 0n, used.amount)
  }
  return sums
}

/** Runs after each commit. */
export function checkAllowances({ identity: { site }, people, process }: Machine): void {
  if (!people || !process) return
  const view = draft<CoreTables>(process.loop.tables)
  const sums = sumsOf(site, view)
  const kept = new Map<string, Sums>()
  for (const [key, amount] of view.entries('spending')) {
    const [, name = '', when] = /^(.*)\/([^/]+)$/.exec(key) ?? []
    const sum = kept.get(name) ?? { held: 0n, spent: 0n }
    kept.set(
      name,
      when === 'held' ? { ...sum, held: amount } : { ...sum, spent: sum.spent + amount },
    )
  }
  for (const name of new Set([...sums.keys(), ...kept.keys()])) {
    const [is, was] = [sums, kept].map((all) => all.get(name) ?? { held: 0n, spent: 0n })
    requireThat(
      is!.held === was!.held && is!.spent === was!.spent,
      'ALLOW-3',
      () =>
        `${site}, ${name}: ` +
        `${was!.held} held and ${was!.spent} spent, its records make ${is!.held} and ${is!.spent}`,
    )
    if (people.everybody?.term) {
      const key = name.startsWith('/') ? `user${name}` : `project/${name.replace(/\/$/, '')}`
      const spent = view.get('termSpending', key)?.spent ?? 0n
      requireThat(
        spent === is!.spent,
        'ALLOW-11',
        () => `${site}, ${name}: ${spent} spent in the term, its records make ${is!.spent}`,
      )
    }
    const most = mostOf(people, name)
    requireThat(
      most === undefined || is!.held + is!.spent <= most,
      'ALLOW-2',
      () => `${site}, ${name} has ${most}: ${is!.held} held, ${is!.spent} spent`,
    )
  }
}

function mostOf({ everybody, people, projects }: UsersRules, name: string): bigint | undefined {
  const [of = '', user = ''] = name.split('/')
  const physics = projects.get(of)
  if (user !== '' && physics) return physics.each
  const { gets, over, beyond } = (physics?.allowance ?? people.get(user) ?? everybody)!
  return beyond === 'warn' ? undefined : beyond === 'slow' ? gets + over : gets
}

/** Runs at the end. The users' spending at other sites must match the ledger. */
export function checkSpent(machine: Machine): void {
  const {
    identity: { site },
    people,
    process,
  } = machine
  if (!people) return
  let accepted = 0n
  for (const { home, grant, accepted: paid } of holdSums(leavesOf(machine)).values()) {
    if (home === site && grant === '') accepted += paid
  }
  const view = draft<CoreTables>(process!.loop.tables)
  let spent = 0n
  for (const [key, amount] of view.entries('spending')) {
    const isWhole = key.startsWith('/') || key.startsWith(`${project}//`)
    if (isWhole && !key.endsWith('/held')) spent += amount
  }
  for (const [, used] of view.entries('usageMonths')) {
    if (used.home === site && used.site === site) spent -= used.amount
  }
  requireThat(
    spent === accepted,
    'ALLOW-3',
    () => `${site}: users have spent ${spent} elsewhere, its ledger has paid ${accepted}`,
  )
}
