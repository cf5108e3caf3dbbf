// Checks that the jobs of a token never spend and reserve more than its budget [TOKEN-3]. Only a
// ruling could exceed it, and the runs with tokens contain none.

import { trancheIdOf } from '../../../protocol/base/ids.ts'
import { type View } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { budgetOf, tokens, type SimulatedToken } from '../actors/tokens.ts'
import type { Profile } from '../profile.ts'
import type { Machine } from '../site/machine.ts'
import { leavesOf } from './accounting.ts'
import { requireThat } from './oracle.ts'
import { holdSums } from './sums.ts'
import { wholeView } from './whole-view.ts'

/** Runs after a commit. Recomputes the totals from the jobs and their tranches. */
export function checkTokenBudgets(profile: Profile, machine: Machine): void {
  const { identity, process } = machine
  if (!profile.tokens || !process) return
  const view = wholeView(machine)
  for (const token of tokens) {
    const jobs = jobsOf(view, token)
    let [spent, held] = [0n, 0n]
    for (const id of jobs) spent += view.get('jobs', id)!.spent
    for (const [, { job, state, cap }] of view.entries('homeTranches')) {
      if (jobs.has(job) && state.kind !== 'settled') held += cap
    }
    const known = view.get('keys', token.key)?.token
    if (!known) continue
    const kept = view.get('tokenUse', known.parent ?? token.key) ?? { spent: 0n, held: 0n }
    const budget = budgetOf(profile, token)
    requireThat(
      kept.spent === spent && kept.held === held && spent + held <= budget,
      'TOKEN-3',
      () =>
        `${identity.site}, token ${token.name}: ${spent} spent and ${held} reserved of ` +
        `${budget}; its totals are ${kept.spent} and ${kept.held}`,
    )
  }
}

/** Runs at the end. Compares each budget with the payments in the signed statements. */
export function checkTokenPayments(profile: Profile, machine: Machine): void {
  if (!profile.tokens) return
  const view = wholeView(machine)
  const holds = holdSums(leavesOf(machine))
  for (const token of tokens) {
    const jobs = jobsOf(view, token)
    let paid = 0n
    for (const [sid, { accepted }] of holds) {
      if (jobs.has(view.get('homeTranches', trancheIdOf(sid))?.job ?? '')) paid += accepted
    }
    const budget = budgetOf(profile, token)
    requireThat(
      paid <= budget,
      'TOKEN-3',
      () => `${machine.identity.site}, token ${token.name}: the ledger paid ${paid} of ${budget}`,
    )
  }
}

/** Returns the ids of the jobs that are charged to the token's budget. */
function jobsOf(view: View<CoreTables>, token: SimulatedToken): ReadonlySet<string> {
  const keys = tokens.filter((one) => one.isShared === token.isShared).map(({ key }) => key)
  const notes = [...view.entries('jobNotes')]
  return new Set(notes.filter(([, { document }]) => keys.includes(document.key)).map(([id]) => id))
}
