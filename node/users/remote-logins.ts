// Adds the keys of remote logins [LOGIN-1]. An administrator's login has the time
// limits of an administrator's browser.

import { ok } from '../../protocol/base/outcome.ts'
import type { ConsoleConfig } from '../config/console.ts'
import type { Viewer } from '../http/caller.ts'
import { refused, type ApiRefused, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { refusalOf } from '../loop/refusals.ts'
import { get } from '../loop/tables.ts'
import type { Watchers } from '../loop/watchers.ts'
import type { clock as systemClock } from '../system/clock.ts'
import { remoteViewer } from './remote-keys.ts'

export const adminMs = 12 * 3_600_000
const adminIdleMs = 3_600_000

export interface NewLogin {
  readonly user: string
  readonly key: string
  readonly machine: string
  readonly isAdmin: boolean
  /** The user's key that approves the login. Undefined if the administrator or a proof does. */
  readonly addedBy: string | undefined
  /** [LOGIN-2] The uid that proved the key, and its name if that differs from `user`. */
  readonly account?: number
  readonly login?: string
}

export interface RemoteLogins {
  /** Registers or renews a key. The caller must have verified that it is the user's. */
  add(login: NewLogin): Reply<undefined>
  /** Records an authenticated request. Revokes an administrator's login that has been idle. */
  noteUse(viewer: Viewer): ApiRefused | undefined
  isIdle(key: string): boolean
}

interface Parts extends Pick<ConsoleConfig, 'staySeconds'> {
  readonly loop: Loop
  readonly watchers: Watchers
  readonly clock: Pick<typeof systemClock, 'now'>
}

export function openRemoteLogins(parts: Parts): RemoteLogins {
  const { loop, watchers, staySeconds, clock } = parts
  /** By administrator's key: the time of its latest request. */
  const lastUse = new Map<string, number>()
  const isIdle = idleCheck(parts, (key) => lastUse.get(key))
  return {
    isIdle,
    async add({ key, machine, isAdmin, addedBy, ...rest }) {
      const now = clock.now()
      const untilEpochMs = now + Math.min(staySeconds * 1_000, isAdmin ? adminMs : Infinity)
      const admin = isAdmin && { admin: 1 as const }
      const proven = { account: -1, ...rest, ...admin, how: 'remote' as const, about: machine }
      const login = { ...proven, untilEpochMs, ...(addedBy !== undefined && { addedBy }) }
      const response = await watchers.request(loop, {
        kind: 'keyProven',
        key,
        proven: login,
        approvedBy: addedBy,
      })
      if (response.kind !== 'done') return refusalOf(response)
      for (const one of lastUse.keys()) {
        if (!remoteViewer(loop.tables, one, now).ok) lastUse.delete(one)
      }
      if (isAdmin) lastUse.set(key, now)
      return ok(undefined)
    },
    noteUse({ user, key, isAdmin }) {
      if (!isAdmin) return undefined
      if (isIdle(key)) {
        void watchers.request(loop, { kind: 'keyRemoved', user, key })
        return refused('no_login', 'the administrator login ended after an hour of inactivity')
      }
      lastUse.set(key, clock.now())
      return undefined
    },
  }
}

/**
 * Returns a function that checks whether a key is an administrator's that has been unused for too
 * long. Uses are not stored, so the time counts from the login or the daemon's start at the earliest.
 */
export function idleCheck(
  { loop, clock }: Pick<Parts, 'loop' | 'clock'>,
  usedEpochMs: (key: string) => number | undefined,
): (key: string) => boolean {
  const startedEpochMs = clock.now()
  return (key) => {
    const known = get(loop.tables, 'keys', key)
    if (known?.admin !== 1) return false
    const activeEpochMs = Math.max(startedEpochMs, known.sinceEpochMs, usedEpochMs(key) ?? 0)
    return clock.now() - activeEpochMs > adminIdleMs
  }
}
