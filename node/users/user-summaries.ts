// Lists the site's users with their keys, open jobs and allowances, for the web console.

import type { UsersResponse } from '../../protocol/api/users.ts'
import { compareBytes } from '../../protocol/base/ids.ts'
import { isActive } from '../../protocol/machine/home/users/users.ts'
import { payerNames } from '../../protocol/machine/model/payers.ts'
import { allowanceRow } from './allowance-row.ts'

const usersMax = 10_000

export function userSummaries(context: Parameters<typeof allowanceRow>[0]): UsersResponse {
  const { view, now } = context
  const counts = new Map<string, { keys: number; tokens: number; openJobs: number }>()
  const countsOf = (user: string) =>
    counts.get(user) ?? counts.set(user, { keys: 0, tokens: 0, openJobs: 0 }).get(user)!
  for (const user of payerNames(context, 'user')) countsOf(user)
  for (const [, key] of view.entries('keys')) {
    // An auditor's key and the tokens of tasks do not represent a user's logins.
    if (key.state === 'forgotten' || key.auditor || key.token?.parent) continue
    const own = countsOf(key.user)
    if (isActive(key, now)) own[key.token ? 'tokens' : 'keys']++
  }
  for (const [user, { jobs }] of view.entries('shareUse')) {
    if (!user.includes('/')) countsOf(user).openJobs = jobs
  }
  const users = [...counts]
    .sort(([a], [b]) => compareBytes(a, b))
    .slice(0, usersMax)
    .map(([user, own]) => {
      const allowance = allowanceRow(context, { user })
      return { user, ...own, ...(allowance && { allowance }) }
    })
  return { users, total: counts.size }
}
