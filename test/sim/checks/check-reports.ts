// Checks that a site's report totals equal the invoices from its ledger, for each month and site,
// to the microcredit.

import { openHistory } from '../../../protocol/accounting/history.ts'
import { openInvoice, type Invoice, type Period } from '../../../protocol/accounting/invoice.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { monthOf } from '../../../protocol/base/months.ts'
import { type Draft } from '../../../protocol/base/tables.ts'
import type { CoreTables } from '../../../protocol/machine/model/tables.ts'
import { parseStatement } from '../../../protocol/rules/ledger/statement.ts'
import type { Machine } from '../site/machine.ts'
import { leavesOf } from './accounting.ts'
import { requireThat } from './oracle.ts'
import { wholeView } from './whole-view.ts'

export function checkReports(machine: Machine, others: readonly SiteName[]): void {
  const us = machine.identity.site
  const notes = leavesOf(machine).map((note) => parseStatement(note))
  const counted = new Map<string, bigint>()
  const view = wholeView(machine)
  for (const [, { month, home, site, amount }] of view.entries('usageMonths')) {
    const key = `${month} ${site} ran for ${home}`
    counted.set(key, (counted.get(key) ?? 0n) + amount)
  }
  checkJobs(machine, view)
  const months = new Set([monthOf(machine.world.time.now())])
  for (const key of counted.keys()) months.add(key.slice(0, 7))
  for (const month of months) {
    const first = new Date(`${month}-01`)
    const period = {
      fromEpochMs: first.getTime(),
      untilEpochMs: Date.UTC(first.getUTCFullYear(), first.getUTCMonth() + 1, 1),
    }
    for (const them of others) {
      if (them === us) continue
      const { owedToUs, owedByUs } = invoiceOf(notes, { us, them, period })
      for (const { site, home, amount } of [
        { site: us, home: them, ...owedToUs },
        { site: them, home: us, ...owedByUs },
      ]) {
        const found = counted.get(`${month} ${site} ran for ${home}`) ?? 0n
        requireThat(
          found === amount,
          'reports',
          () =>
            `${us}: what ${site} ran for ${home} in ${month} cost ${amount}, it counted ${found}`,
        )
      }
    }
  }
}

/** The usage and cost of the individual jobs add up to the totals of their month. */
function checkJobs({ identity: { site: us }, disk }: Machine, view: Draft<CoreTables>): void {
  const archived = [...disk.records('archive').keys()]
    .filter((key) => key.startsWith('jobUsage/'))
    .map((key) => key.slice('jobUsage/'.length))
  const resident = Array.from(view.entries('jobUsage'), ([key]) => key)
  const sums = new Map<string, readonly [tasks: number, amount: bigint]>()
  for (const key of new Set([...archived, ...resident])) {
    const { tasks, amount } = view.get('jobUsage', key)!
    const group = key.slice(0, key.lastIndexOf('/'))
    const [ran, paid] = sums.get(group) ?? [0, 0n]
    sums.set(group, [ran + tasks, paid + amount])
  }
  for (const [key, { user, tasks, amount }] of view.entries('usageMonths')) {
    if (user === '') continue
    const [ran, paid] = sums.get(key) ?? [0, 0n]
    requireThat(
      ran === tasks && paid === amount,
      'reports',
      () =>
        `${us}: ${user}'s jobs of ${key} have ${ran} tasks for ${paid}, not ${tasks} for ${amount}`,
    )
  }
}

function invoiceOf(
  notes: readonly ReturnType<typeof parseStatement>[],
  asked: { readonly us: SiteName; readonly them: SiteName; readonly period: Period },
): Invoice {
  const [history, writer] = [openHistory(asked.us), openInvoice(asked)]
  for (const [index, parsed] of notes.entries()) {
    if (!parsed.ok) continue
    const { sid, statement } = parsed.value
    for (const event of history.take({ index, sid, statement })) writer.take(event)
  }
  const written = writer.result(history)
  if (!written.ok) throw new Error('the invoice is too long')
  return written.value
}
