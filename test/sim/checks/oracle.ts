// Checks the invariants that must always hold, in the simplest way: by summing all records instead
// of using running totals. A violation throws an error that names the law in docs/internals/architecture.md.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { rangesHave, rangesSize, rangesValues } from '../../../protocol/base/ranges.ts'
import { type View } from '../../../protocol/base/tables.ts'
import { isRecovering } from '../../../protocol/machine/links/readiness.ts'
import { documentNow } from '../../../protocol/machine/model/current-job.ts'
import type { HomeTask, Job } from '../../../protocol/machine/model/home-records.ts'
import type { Message } from '../../../protocol/machine/model/messages.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import {
  numberKey,
  pairKey,
  type Account,
  type HoldRecord,
} from '../../../protocol/rules/ledger/tables.ts'
import type { Machine } from '../site/machine.ts'
import { orderFaults } from './order.ts'
import { wholeView } from './whole-view.ts'

export function requireThat(condition: boolean, law: string, detail: () => string): void {
  if (!condition) throw new Error(`${law}: ${detail()}`)
}

/** Law 4: every statement that is sent is in its author's durable log. */
export function checkSent(machine: Machine, message: Message): void {
  if (message.kind !== 'statements') return
  for (const note of message.notes) {
    const parsed = parseStatement(note)
    const said =
      parsed.ok && parsed.value.statement.kind !== 'federation' ? parsed.value.statement : undefined
    const isOnDisk =
      said !== undefined && machine.disk.has('ledgerNumbers', numberKey(said.from, said.to, said))
    requireThat(
      isOnDisk,
      'law 4',
      () => `${machine.identity.site} sent a statement that is not on its disk:\n${note}`,
    )
  }
}

/**
 * Law 4: a statement that any site has received is the only one that its author ever issued with
 * that number, even after disks are restored.
 */
export function checkHeard(said: Map<string, string>, encoded: string): void {
  for (const [note] of encoded.matchAll(/"gridnode\/v1\/(?:[^"\\]|\\.)*"/g)) {
    const parsed = parseStatement(JSON.parse(note) as string)
    if (!parsed.ok || parsed.value.statement.kind === 'federation') continue
    const { statement, sid } = parsed.value
    const key = numberKey(statement.from, statement.to, statement)
    const known = said.get(key) ?? sid
    requireThat(
      known === sid,
      'law 4',
      () => `${statement.from} has said two things under ${key}:\n${JSON.parse(note)}`,
    )
    said.set(key, sid)
  }
}

/** Laws 2 and 3 at one site, from its tables. */
export function checkSite(machine: Machine): void {
  if (!machine.process) return
  const view = wholeView(machine)
  checkRecords(machine, view)
  checkNewHolds(machine, view)
  checkExcess(machine, view)
  checkHonest(machine, view)
}

/** The site that owns the records. */
interface Owner {
  readonly identity: { readonly site: string }
  readonly world?: Machine['world']
}

/** Checks the invariants of a site's own records, which hold regardless of its peers. */
export function checkRecords(owner: Owner, view: View<CoreTables>): void {
  checkAccounts(owner, view)
  checkGrants(owner, view)
  checkJobs(owner, view)
  const [fault] = orderFaults(view)
  requireThat(fault === undefined, 'JOB-8', () => `${owner.identity.site}, ${fault}`)
  checkHosting(owner, view)
}

/**
 * Law 4: no site here signs false statements, even after a loss or a restore, so no evidence
 * exists.
 */
function checkHonest(machine: Machine, view: View<CoreTables>): void {
  for (const [, { accused, what }] of view.entries('evidence')) {
    if (machine.world.machine(accused)?.lie) continue
    requireThat(
      false,
      'law 4',
      () => `${machine.identity.site} has proof against ${accused}, which is honest: it ${what}`,
    )
  }
}

function checkAccounts({ identity: { site }, world }: Owner, view: View<CoreTables>): void {
  const sums = new Map<string, { asked: bigint; held: bigint; claimed: bigint; posted: bigint }>()
  for (const [, hold] of view.entries('ledgerHolds')) {
    if (hold.grant !== '') continue
    const key = `${hold.host}>${hold.home}`
    const sum = sums.get(key) ?? { asked: 0n, held: 0n, claimed: 0n, posted: 0n }
    sums.set(key, sum)
    addHold(sum, hold)
  }
  for (const [key, books] of view.entries('ledgerAccounts')) {
    const sum = sums.get(key) ?? { asked: 0n, held: 0n, claimed: 0n, posted: 0n }
    for (const field of ['asked', 'held', 'claimed', 'posted'] as const) {
      // Amounts posted for holds that both sites have purged are summed at the end, from the logs.
      const forgotten = field === 'posted' && (isReconciled(view, books) || hasArchivedHolds(view))
      const isSum = forgotten ? books[field] >= sum[field] : books[field] === sum[field]
      requireThat(
        isSum,
        'law 3',
        () => `${site}, account ${key}: ${field} is ${books[field]}, its holds make ${sum[field]}`,
      )
    }
    // A departed or expelled site has a limit of 0, regardless of its debt.
    const debtor = world?.machine(books.debtor)
    if (!debtor?.isGone && !debtor?.isExpelled) checkLimit(site, view, books)
  }
}

function hasArchivedHolds(view: View<CoreTables>): boolean {
  return view.get('archivedTables', 'ledgerHolds') !== undefined
}

/**
 * Returns the amounts that an allocation has reserved and paid for holds, according to this log.
 */
function checkGrants({ identity: { site } }: Owner, view: View<CoreTables>): void {
  // [GRANT-3] A recovering site reads its history from one peer at a time, and spends nothing.
  const isReading = [...view.entries('ledgerMembers')].some(
    ([member]) => member !== site && isRecovering(view, member as SiteName),
  )
  for (const [sid, grant] of view.entries('ledgerGrants')) {
    let [held, spent, forgotten] = [0n, 0n, hasArchivedHolds(view)]
    for (const [, hold] of view.entries('ledgerHolds')) {
      if (hold.grant !== sid) continue
      if (hold.state === 'asked') held += hold.amount
      if (hold.state === 'held') held += hold.amount - hold.accepted
      spent += hold.accepted
    }
    for (const [pair] of view.entries('ledgerReconciled')) {
      forgotten ||= pair.includes(grant.grantee)
    }
    const isPaid = forgotten ? grant.spent >= spent : grant.spent === spent
    const isSum = grant.held === held && isPaid
    requireThat(
      isSum,
      'law 3',
      () =>
        `${site}, allocation ${grant.name}: ${grant.held} held and ` +
        `${grant.spent} spent, its holds make ${held} and ${spent}`,
    )
    if (grant.grantee !== site || isReading) continue
    requireThat(
      held + grant.spent <= grant.amount,
      'law 3',
      () =>
        `${site}, allocation ${grant.name} of ${grant.amount}: ${held} held, ${grant.spent} spent`,
    )
  }
}

function isReconciled(view: View<CoreTables>, { creditor, debtor }: Account): boolean {
  return view.get('ledgerReconciled', pairKey(creditor, debtor)) !== undefined
}

function addHold(
  sum: { asked: bigint; held: bigint; claimed: bigint; posted: bigint },
  hold: HoldRecord,
): void {
  if (hold.state === 'asked') sum.asked += hold.amount
  if (hold.state === 'held') {
    sum.held += hold.amount - hold.accepted
    sum.claimed += hold.claimed - hold.accepted
  }
  sum.posted += hold.accepted
}

function checkLimit(site: string, view: View<CoreTables>, books: Account): void {
  if (books.creditor !== site) return
  const back = view.get('ledgerAccounts', `${books.debtor}>${books.creditor}`)
  const { exposed: all, limit } = exposureOf(view, books)
  // [LEDGER-8] A site may pay more than it owes, or pay a debt against which it has granted a hold.
  // checkExcess checks that nothing else raises the exposure.
  const exposed = all - (back?.settled ?? 0n)
  requireThat(
    exposed <= limit || exposed <= 0n,
    'law 3',
    () => `${site} lets ${books.debtor} owe ${exposed}, its limit is ${limit}`,
  )
}

/** The holds that each process has already seen, by account. */
const heldBefore = new WeakMap<object, Map<string, bigint>>()

/** No new hold may exceed the credit limit plus any prepayment. */
function checkNewHolds({ identity: { site }, process }: Machine, view: View<CoreTables>): void {
  const before = heldBefore.get(process!)
  const now = new Map<string, bigint>()
  for (const [key, books] of view.entries('ledgerAccounts')) {
    if (books.creditor !== site) continue
    now.set(key, books.held)
    const known = before?.get(key) ?? 0n
    if (!before || books.held <= known || isRecovering(view, books.debtor)) continue
    const { exposed, limit } = exposureOf(view, books)
    requireThat(
      exposed <= limit,
      'law 3',
      () =>
        `${site} holds ${books.held - known} more for ` +
        `${books.debtor}, which may owe ${exposed} then; its limit is ${limit}`,
    )
  }
  heldBefore.set(process!, now)
}

/** The exposure without the site's own payments that each process has last seen, by account. */
const unpaidBefore = new WeakMap<object, Map<string, bigint>>()

/** Above the limit and any prepayment, only the site's own payments raise its exposure. */
function checkExcess(
  { identity: { site }, process, world }: Machine,
  view: View<CoreTables>,
): void {
  const before = unpaidBefore.get(process!)
  const now = new Map<string, bigint>()
  for (const [key, books] of view.entries('ledgerAccounts')) {
    if (books.creditor !== site) continue
    const { exposed, limit } = exposureOf(view, books)
    const { posted = 0n, settled = 0n } =
      view.get('ledgerAccounts', `${books.debtor}>${site}`) ?? {}
    now.set(key, exposed - settled)
    const debtor = world.machine(books.debtor)
    if (!before || debtor?.isGone || debtor?.isExpelled) continue
    const prepaid = settled > posted ? settled - posted : 0n
    const known = before.get(key)
    requireThat(
      exposed - prepaid <= limit || (known !== undefined && exposed - settled <= known),
      'law 3',
      () => `${site} raises its exposure to ${books.debtor} to ${exposed}, its limit is ${limit}`,
    )
  }
  unpaidBefore.set(process!, now)
}

function exposureOf(view: View<CoreTables>, books: Account): { exposed: bigint; limit: bigint } {
  const limit = view.get('ledgerCredits', `${books.creditor}>${books.debtor}`)?.limit ?? 0n
  const back = view.get('ledgerAccounts', `${books.debtor}>${books.creditor}`)
  const balance = books.posted - books.settled - (back ? back.posted - back.settled : 0n)
  return { exposed: balance + books.held, limit }
}

function checkJobs({ identity: { site } }: Owner, view: View<CoreTables>): void {
  const tasks = new Map<string, HomeTask[]>()
  for (const [, task] of view.entries('homeTasks')) {
    const list = tasks.get(task.job) ?? []
    list.push(task)
    tasks.set(task.job, list)
  }
  const reserved = new Map<string, bigint>()
  for (const [, tranche] of view.entries('homeTranches')) {
    if (tranche.state.kind === 'settled') continue
    reserved.set(tranche.job, (reserved.get(tranche.job) ?? 0n) + tranche.cap)
  }
  for (const [id, job] of view.entries('jobs')) {
    const budget = documentNow(view, id)!.budget
    const sum = reserved.get(id) ?? 0n
    requireThat(
      job.reserved === sum,
      'law 3',
      () => `${site}, job ${id}: reserved is ${job.reserved}, its tranches make ${sum}`,
    )
    requireThat(
      job.spent + job.reserved <= budget,
      'law 3',
      () => `${site}, job ${id}: ${job.spent} spent and ${job.reserved} reserved of ${budget}`,
    )
    checkTasks(site, job, tasks.get(id) ?? [])
  }
  for (const [id, contract] of view.entries('homeContracts')) {
    const open = [...view.entries('homeTranches')]
      .filter(([, tranche]) => tranche.contract === id)
      .reduce((size, [, tranche]) => size + rangesSize(tranche.open), 0)
    requireThat(
      contract.outstanding === open,
      'law 1',
      () =>
        `${site}, contract ${id}: ${contract.outstanding} outstanding, its tranches make ${open}`,
    )
  }
}

/** Law 1: every task is in exactly one place, and the counters agree. */
function checkTasks(site: string, job: Job, tasks: readonly HomeTask[]): void {
  const count = (state: HomeTask['state']): number =>
    tasks.filter((task) => task.state === state).length
  const told = (what: string): string => `${site}, job ${job.id} (${job.note}): ${what}`
  for (const state of ['done', 'failed'] as const) {
    requireThat(count(state) === job[state], 'law 1', () =>
      told(`${job[state]} ${state}, its tasks make ${count(state)}`),
    )
  }
  const neverPlaced = job.total - tasks.length
  const waiting = rangesSize(job.waiting) + rangesSize(job.parked)
  const isBoth = job.parked.some(([first, last]) =>
    [...rangesValues([[first, last]])].some((task) => rangesHave(job.waiting, task)),
  )
  requireThat(!isBoth, 'law 1', () => told('a task may be placed, and may not'))
  const placedWaiting = count('waiting')
  for (const task of tasks) {
    const listed = rangesHave(job.waiting, task.task) || rangesHave(job.parked, task.task)
    requireThat(listed === (task.state === 'waiting'), 'law 1', () =>
      told(`task ${task.task} is ${task.state}${listed ? ', and waits' : ''}`),
    )
  }
  const busy = count('queued') + count('running') + count('returning')
  const all = job.done + job.failed + job.cancelled + waiting + busy
  requireThat(all === job.total, 'law 1', () =>
    told(
      `${job.total} tasks, but ${job.done} done, ${job.failed} failed, ` +
        `${job.cancelled} cancelled, ${waiting} waiting, ${busy} placed`,
    ),
  )
  const ended = job.state.kind === 'ended'
  requireThat(!ended || (busy === 0 && waiting === 0 && placedWaiting === 0), 'law 1', () =>
    told(`it has ended with ${busy} tasks placed and ${waiting} waiting`),
  )
  requireThat(neverPlaced >= 0, 'law 1', () => told(`${tasks.length} tasks of ${job.total}`))
}

function checkHosting({ identity: { site } }: Owner, view: View<CoreTables>): void {
  for (const [id, contract] of view.entries('hostContracts')) {
    let [outstanding, running, tranches] = [0, 0, 0]
    for (const [name, tranche] of view.entries('hostTranches')) {
      if (tranche.contract !== id) continue
      tranches++
      outstanding += tranche.open
      for (const task of rangesValues(tranche.tasks)) {
        const key = `${name}/${String(task).padStart(9, '0')}`
        if (view.get('hostTasks', key)?.state === 'running') running++
      }
    }
    // Holds that wait for the proof of their allocation keep their contract.
    for (const [, check] of view.entries('holdChecks')) if (check.contract === id) tranches++
    const counted = { outstanding, running, tranches }
    for (const field of ['outstanding', 'running', 'tranches'] as const) {
      requireThat(
        contract[field] === counted[field],
        'law 1',
        () =>
          `${site}, hosted contract ${id}: ${field} is ${contract[field]}, ` +
          `its tranches make ${counted[field]}`,
      )
    }
  }
}
