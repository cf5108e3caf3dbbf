// Computes a user's spending by day, and the part of it spent on failed tasks.

import { failedTaskCost } from '../../../protocol/accounting/failed-task-cost.ts'
import { monthStart } from '../../../protocol/base/months.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import type { JobUsage } from '../../../protocol/machine/model/log-records.ts'
import type { LostRow, MoneyResponse } from '../../http/api/console.ts'
import { get } from '../../loop/tables.ts'
import { jobSummary } from '../jobs/job-view.ts'
import { overviewOf } from '../jobs/overview.ts'

const dayMs = 86_400_000
const daysShown = 30
const jobsShown = 5

type Row = { -readonly [name in keyof LostRow]: LostRow[name] } & { money: bigint; of: bigint }

export function spentDays(
  tables: Tables,
  { user, now }: { readonly user: string; readonly now: number },
): Pick<MoneyResponse, 'days' | 'lost' | 'lostBy'> {
  const today = Math.floor(now / dayMs)
  const days = Array.from({ length: daysShown }, () => 0n)
  const jobs = new Map<string, Row>()
  let lost = 0n
  for (const record of ((tables.get('jobUsage') ?? new Map()) as Map<string, JobUsage>).values()) {
    if (record.user !== user) continue
    const { job, name, tasks, failed, core_s, failed_s, amount, month, ran } = record
    // A charge that arrived in the month after the last task is dated to the start of that month.
    const at = today - Math.floor((ran?.endedEpochMs ?? monthStart(month)) / dayMs)
    if (at < 0 || at >= daysShown) continue
    days[daysShown - 1 - at]! += amount
    const part = failedTaskCost({
      tasks,
      failed,
      coreSeconds: core_s,
      failedSeconds: failed_s,
      amount,
    })
    lost += part
    const row = jobs.get(job) ?? {
      job,
      name,
      tasks: 0,
      failed: 0,
      spent: '',
      lost: '',
      money: 0n,
      of: 0n,
    }
    jobs.set(job, row)
    row.tasks += tasks
    row.failed += failed
    row.money += part
    row.of += amount
  }
  const costliest = [...jobs.values()]
    .filter(({ money }) => money > 0n)
    .toSorted((a, b) => Number(b.money - a.money))
    .slice(0, jobsShown)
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
        spent: String(of),
        lost: String(money),
        ...(known && { note: jobSummary(tables, known).note }),
      }
    }),
  }
}
