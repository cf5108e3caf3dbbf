// Computes a user's spending by day, and the part of it spent on failed tasks.

import type { LostRow, MoneyResponse } from '../../../protocol/api/console.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import {
  costliestMax,
  lostBy,
  spentDayKey,
  spentDaysMax as daysShown,
  timeOfUsage,
} from '../../../protocol/machine/ledger/spent-days.ts'
import type { JobUsage, SpentDay } from '../../../protocol/machine/model/log-records.ts'
import { dayOf } from '../../../protocol/rules/ledger/digest.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { jobSummary } from '../jobs/job-view.ts'
import { overviewOf } from '../jobs/overview.ts'

type Row = { -readonly [name in keyof LostRow]: LostRow[name] } & { money: bigint; of: bigint }

export function spentDays(
  tables: Tables,
  { user, now }: { readonly user: string; readonly now: number },
): Pick<MoneyResponse, 'days' | 'lost' | 'lostBy'> {
  const today = dayOf(now)
  const days = Array.from({ length: daysShown }, () => 0n)
  const jobs = new Map<string, Row>()
  let lost = 0n
  const records: JobUsage[] = []
  for (const [, record] of viewOf(tables).entries('jobUsage')) {
    const at = record.user === user ? today - dayOf(timeOfUsage(record)) : -1
    if (at < 0 || at >= daysShown) continue
    days[daysShown - 1 - at]! += record.amount
    lost += lostBy(record)
    records.push(record)
  }
  const archived: SpentDay['costliest'][number][] = []
  for (let at = 0; at < daysShown; at++) {
    const sum = get(tables, 'spentDays', spentDayKey(today - at, user))
    if (!sum) continue
    days[daysShown - 1 - at]! += sum.amount
    lost += sum.lost
    archived.push(...sum.costliest)
  }
  for (const { key } of archived.sort((a, b) => Number(b.lost - a.lost)).slice(0, costliestMax)) {
    records.push(...[get(tables, 'jobUsage', key) ?? []].flat())
  }
  for (const record of records) {
    const { job, name, tasks, failed, amount } = record
    const row = jobs.getOrInsert(job, {
      job,
      name,
      tasks: 0,
      failed: 0,
      spent: '',
      lost: '',
      money: 0n,
      of: 0n,
    })
    row.tasks += tasks
    row.failed += failed
    row.money += lostBy(record)
    row.of += amount
  }
  const costliest = [...jobs.values()]
    .filter(({ money }) => money > 0n)
    .toSorted((a, b) => Number(b.money - a.money))
    .slice(0, costliestMax)
  return {
    days: days.map((amount, index) => ({
      day: new Date((today - daysShown + 1 + index) * dayMs).toISOString().slice(0, 10),
      amount: String(amount),
    })),
    lost: String(lost),
    lostBy: costliest.map(({ money, of, ...row }): LostRow => {
      const known = get(tables, 'jobs', row.job)
      const cause = known && overviewOf(tables)?.countsOf(known.id).failed?.detail
      return {
        ...(cause !== undefined && { cause }),
        ...row,
        ...(known?.number !== undefined && { number: known.number }),
        spent: String(of),
        lost: String(money),
        ...(known && { note: jobSummary(tables, known).note }),
      }
    }),
  }
}
