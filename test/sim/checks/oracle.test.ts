// Tests that the oracle detects violations: each invariant is deliberately broken at the end of a
// valid run.

import { microcredits } from '../../../protocol/base/units.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { assert, suite } from '../../harness.ts'
import { checkAllowances, checkSpent } from '../allowances.ts'
import { profileOf } from '../profile.ts'
import { run, whatIsOpen } from '../run.ts'
import type { Machine } from '../site/machine.ts'
import type { World } from '../world-state.ts'
import { checkBooks } from './accounting.ts'
import { endedWorld } from './ended.ts'
import { checkSent, checkSite } from './oracle.ts'

const t = suite("the simulator's invariant checker")

function tableOf(machine: Machine, table: keyof CoreTables): Map<string, unknown> {
  return machine.process!.loop.tables.get(table)!
}

/** Changes the first record of a table, at any site, in place. */
function change<K extends keyof CoreTables>(
  world: World,
  table: K,
  by: (value: CoreTables[K]) => CoreTables[K],
): Machine {
  for (const machine of world.machines) {
    const [first] = machine.process!.loop.tables.get(table) ?? []
    if (!first) continue
    tableOf(machine, table).set(first[0], by(first[1] as CoreTables[K]))
    return machine
  }
  throw new Error(`no site has ${table}`)
}

t('detects account totals that do not match the credit holds or the ledger', () => {
  const held = change(endedWorld(), 'ledgerAccounts', (books) => ({
    ...books,
    held: microcredits(books.held + 1n),
  }))
  assert.throws(() => checkSite(held), /law 3: .* held is/)
  const world = endedWorld()
  change(world, 'ledgerAccounts', (books) => ({
    ...books,
    posted: microcredits(books.posted + 1n),
  }))
  assert.throws(() => checkBooks(world), /law 3: .* posted, its log makes/)
})

t('detects a credit hold above the credit limit, even for a site that has prepaid', () => {
  const world = endedWorld()
  for (const machine of world.machines) checkSite(machine)
  const machine = change(world, 'ledgerHolds', (hold) => hold)
  const { site } = machine.identity
  const holds = tableOf(machine, 'ledgerHolds') as Map<string, CoreTables['ledgerHolds']>
  const accounts = tableOf(machine, 'ledgerAccounts') as Map<string, CoreTables['ledgerAccounts']>
  const [sid, hold] = [...holds].find(([, { host, grant }]) => host === site && grant === '')!
  const amount = microcredits(hold.accepted + 1n)
  holds.set(sid, { ...hold, state: 'held', amount })
  const [there, back] = [`${site}>${hold.home}`, `${hold.home}>${site}`]
  const books = accounts.get(there)!
  accounts.set(there, { ...books, held: microcredits(books.held + 1n) })
  const none = { ...books, creditor: hold.home, debtor: site, posted: microcredits(0n) }
  const paid = accounts.get(back) ?? none
  accounts.set(back, { ...paid, settled: microcredits(paid.posted + 10n ** 12n) })
  assert.throws(() => checkSite(machine), /law 3: .* holds \d+ more for/)
})

t('detects a job whose count of finished tasks is one too high', () => {
  const machine = change(endedWorld(), 'jobs', (job) => ({ ...job, done: job.done + 1 }))
  assert.throws(() => checkSite(machine), /law 1: /)
})

t('detects a job that spends more than its budget', () => {
  const machine = change(endedWorld(), 'jobs', (job) => ({
    ...job,
    spent: microcredits(10n ** 15n),
  }))
  assert.throws(() => checkSite(machine), /law 3: .* spent/)
})

t('detects a task that was started twice', () => {
  const world = endedWorld()
  const { scheduler } = world.machines.find((machine) => machine.scheduler.starts.size > 0)!
  const [key] = scheduler.starts.keys()
  ;(scheduler.starts as Map<string, number>).set(key!, 2)
  assert.throws(() => checkBooks(world), /law 2: .* started .* 2 times/)
})

t('detects a statement that was sent but is not on disk', () => {
  const world = endedWorld()
  const [machine] = world.machines
  const note = 'gridnode/v1/held\n{}\n\n— site-a.example/gridnode/s1 AAAA\n'
  const message = { kind: 'statements' as const, notes: [note], have: 0, have_e: 1, heard: 0 }
  assert.throws(() => checkSent(machine!, message), /law 4/)
})

t('detects a missing ledger entry', () => {
  const world = endedWorld()
  const entries = world.machines[0]!.disk.records('ledgerEntries') as Map<string, string>
  const [last] = [...entries.keys()].toSorted().slice(-1)
  entries.delete(last!)
  assert.throws(() => checkBooks(world), /law (3|4): /)
})

t("detects a user's spending total that differs from the records or from the ledger", () => {
  const { world } = run(profileOf(28, { kind: 'allowances' }))
  const machine = change(world, 'spending', (amount) => microcredits(amount + 1n))
  assert.throws(() => checkAllowances(machine), /ALLOW-3: .* its records make/)
  // The changed record may be one of held credit, which the ledger has not paid.
  machine.process!.loop.tables.get('spending')!.set('/eve/2025-06', microcredits(1n))
  assert.throws(() => checkSpent(machine), /ALLOW-3: .* its ledger has paid/)
})

t('detects results that never reached the home', () => {
  const world = endedWorld()
  for (const { spool } of world.machines) spool.taken.clear()
  assert.throws(() => checkBooks(world), /law 1: .* has no results at home/)
})

t('detects a lost job and a job that never ends', () => {
  const lost = endedWorld()
  const [id, job] = [...lost.jobs][0]!
  const home = lost.machines.find(({ identity }) => identity.site === job.site)!
  tableOf(home, 'jobs').delete(id)
  assert.throws(() => checkBooks(lost), /law 1: .* is lost/)
  const endless = endedWorld()
  change(endless, 'jobs', (one) => ({ ...one, state: { kind: 'open' as const } }))
  assert.match(whatIsOpen(endless).join('\n'), /is open/)
})
