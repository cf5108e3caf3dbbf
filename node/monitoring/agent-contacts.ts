// Finds the users whose native jobs need an agent that has not been in contact.

import type { Tables } from '../../protocol/base/tables.ts'
import { minuteMs, plural } from '../../protocol/base/units.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import { viewOf } from '../loop/tables.ts'
import type { DriverFinding } from '../scheduler/driver.ts'
import type { HealthFacts } from './health-facts.ts'

/** An agent sends a request every 25 s, and is restarted within two minutes. */
const silenceMsMax = 5 * minuteMs
const usersMax = 100_000
const nameLengthMax = 256
const shownMax = 5

/** For each daemon, the time of each user's last contact, oldest first. */
const contacts = new WeakMap<Tables, Map<string, number>>()

/** The name is not verified, because a false one can only suppress the warning. */
export function noteAgent(tables: Tables, user: string, now: number): void {
  const known = contacts.get(tables) ?? new Map<string, number>()
  contacts.set(tables, known)
  known.delete(user)
  for (const [name, epochMs] of known) {
    if (now - epochMs < silenceMsMax && known.size < usersMax) break
    known.delete(name)
  }
  if (user.length <= nameLengthMax) known.set(user, now)
}

export function checkAgents({
  tables,
  now,
  startedEpochMs,
}: Pick<HealthFacts, 'tables' | 'now' | 'startedEpochMs'>): DriverFinding | undefined {
  const known = contacts.get(tables)
  const jobs = viewOf(tables)
    .having('jobs', needOfAgent, 'needed')
    .map(([, job]) => job)
    .filter(
      ({ user, submittedEpochMs }) =>
        now - Math.max(startedEpochMs, submittedEpochMs, known?.get(user) ?? 0) >= silenceMsMax,
    )
  const users = [...new Set(jobs.map(({ user }) => user))].toSorted()
  if (users.length === 0) return undefined
  const names = users.slice(0, shownMax).join(', ') + (users.length > shownMax ? ', ...' : '')
  return {
    count: users.length,
    text:
      `${plural(users.length, 'user')} with ${plural(jobs.length, 'waiting or moved job')} had ` +
      `no agent for ${silenceMsMax / minuteMs} minutes: ${names}`,
    todo: 'on each login node, run: systemctl enable --now gridnode-agents',
  }
}

function needOfAgent({ native, proxy, state }: Job): string | undefined {
  // The overflow service restarts the agents of forwarded jobs.
  if (!native || proxy || state.kind === 'ended') return undefined
  const mayLeave = native.ready.length > 0 && native.staysBecause === undefined
  return mayLeave || native.away.length > 0 || native.commands.length > 0 ? 'needed' : undefined
}
