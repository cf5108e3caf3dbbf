// Finds debt cycles (A owes B, B owes C, C owes A), which can be reduced by their smallest debt
// without changing any site's net position. The result is a set of proposals: for each step of a
// cycle, the debtor offers a `settle` and the creditor agrees.
//
// Invariants: each site's net position is unchanged. No debt grows or is created, so no credit
// limit is exceeded. The proposals do not depend on the order of the input.

import { assert } from '../base/assert.ts'
import { sha256Hex } from '../base/crypto.ts'
import { encode } from '../base/encoding.ts'
import { compareBytes, type SiteName } from '../base/ids.ts'
import { microcredits, type Microcredits } from '../base/units.ts'

/** The net amount that `debtor` owes `creditor`; always positive. */
export interface Debt {
  readonly debtor: SiteName
  readonly creditor: SiteName
  readonly amount: Microcredits
}

/** A debt cycle: each site owes the next at least `amount`, and the last owes the first. */
interface DebtCycle {
  /** Starts with the name that sorts first. */
  readonly sites: readonly SiteName[]
  readonly amount: Microcredits
  /**
   * The payment reference shared by all statements of the cycle, so that users can correlate them.
   */
  readonly reference: string
  /** One per pair: `debtor` offers to settle `amount` as payer, and `creditor` agrees. */
  readonly settlements: readonly Debt[]
}

export interface Netting {
  readonly circles: readonly DebtCycle[]
  /** The debts that remain after all cycles are settled, sorted by name. */
  readonly rest: readonly Debt[]
  /** The sum of all reductions. */
  readonly cleared: bigint
}

type Debts = Map<SiteName, Map<SiteName, bigint>>

/** Cancels cycles until none remain. Each cycle removes a debt, which bounds their number. */
export function findNetting(debts: readonly Debt[]): Netting {
  const owed = index(debts)
  const circles: DebtCycle[] = []
  for (let sites = findCycle(owed); sites; sites = findCycle(owed)) {
    assert(circles.length < debts.length, 'each cycle must remove a debt')
    const cycle = cycleOf(sites, owed)
    for (const settlement of cycle.settlements) reduceDebt(owed, settlement)
    circles.push(cycle)
  }
  const rest = debtsIn(owed)
  return { circles, rest, cleared: sum(debts) - sum(rest) }
}

function index(debts: readonly Debt[]): Debts {
  const owed: Debts = new Map()
  for (const { debtor, creditor, amount } of debts) {
    assert(amount > 0n && debtor !== creditor, 'a debt must be positive and owed to another site')
    assert(!owed.get(creditor)?.has(debtor), 'debts between two sites must be net')
    const to = owed.get(debtor) ?? new Map<SiteName, bigint>()
    to.set(creditor, (to.get(creditor) ?? 0n) + amount)
    owed.set(debtor, to)
  }
  return owed
}

function inOrder(sites: Iterable<SiteName>): SiteName[] {
  return [...sites].toSorted(compareBytes)
}

/** Finds the first cycle in name order. Sites that lead to no cycle are visited only once. */
function findCycle(owed: Debts): SiteName[] | undefined {
  const dead = new Set<SiteName>()
  for (const first of inOrder(owed.keys())) {
    const path: { readonly site: SiteName; readonly next: SiteName[] }[] = []
    const enter = (site: SiteName): void => {
      path.push({ site, next: inOrder(owed.get(site)?.keys() ?? []).toReversed() })
    }
    if (!dead.has(first)) enter(first)
    for (let top = path.at(-1); top; top = path.at(-1)) {
      const next = top.next.pop()
      if (next === undefined) {
        dead.add(top.site)
        path.pop()
        continue
      }
      const at = path.findIndex(({ site }) => site === next)
      if (at >= 0) return path.slice(at).map(({ site }) => site)
      if (!dead.has(next)) enter(next)
    }
  }
  return undefined
}

function reduceDebt(owed: Debts, { debtor, creditor, amount }: Debt): void {
  const to = owed.get(debtor)
  const left = (to?.get(creditor) ?? 0n) - amount
  if (left > 0n) to?.set(creditor, left)
  else to?.delete(creditor)
}

function cycleOf(found: readonly SiteName[], owed: Debts): DebtCycle {
  const least = inOrder(found)[0] as SiteName
  const start = found.indexOf(least)
  const sites = [...found.slice(start), ...found.slice(0, start)]
  const steps = sites.map((debtor, at) => ({ debtor, creditor: sites[(at + 1) % sites.length]! }))
  const amounts = steps.map(({ debtor, creditor }) => owed.get(debtor)?.get(creditor) ?? 0n)
  const amount = microcredits(amounts.reduce((min, one) => (one < min ? one : min)))
  // All sites must compute the same reference, so neither prefix may change.
  const named = sha256Hex(`gridnode netting\n${encode([String(amount), ...sites])}`)
  return {
    sites,
    amount,
    reference: `netting ${named.slice(0, 16)}`,
    settlements: steps.map((step) => ({ ...step, amount })),
  }
}

function debtsIn(owed: Debts): Debt[] {
  return inOrder(owed.keys()).flatMap((debtor) =>
    inOrder(owed.get(debtor)?.keys() ?? []).map((creditor) => ({
      debtor,
      creditor,
      amount: microcredits(owed.get(debtor)?.get(creditor) ?? 0n),
    })),
  )
}

function sum(debts: readonly Debt[]): bigint {
  return debts.reduce((total, { amount }) => total + amount, 0n)
}
