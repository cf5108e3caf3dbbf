// Authenticates the keys of remote commands and tokens, and reports when such a key is revoked
// [LOGIN-1] [TOKEN-3].

import { isoTime } from '../../protocol/base/months.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import type { Tables } from '../../protocol/base/tables.ts'
import { isActive } from '../../protocol/machine/home/users/users.ts'
import type { KnownKey } from '../../protocol/machine/model/user-records.ts'
import type { Viewer } from '../http/caller.ts'
import { refused, type ApiRefusal } from '../http/refusal.ts'
import { get } from '../loop/tables.ts'
import { clock, type Timer } from '../system/clock.ts'

export interface KeyWatch {
  /**
   * Calls `onEnded` once, when the key is revoked, expires or loses its user, or when `hasRole`
   * returns false. The key need not be registered yet. Returns a function that unsubscribes.
   */
  watch(key: string, onEnded: () => void, hasRole?: () => boolean): () => void
  /** Notifies the watchers of ended keys without waiting for the next poll. */
  check(): void
}

const pollMs = 500

/**
 * Returns the viewer for a key whose possession the caller has proved. `others` is the configured
 * `console.job_visibility`; a token never sees the jobs of other users.
 */
export function remoteViewer(
  tables: Tables,
  key: string,
  now: number,
  others: Viewer['others'] = 'none',
): Outcome<Viewer, ApiRefusal> {
  const known = get(tables, 'keys', key)
  if (!known || known.how === 'browser' || known.ssh !== undefined) {
    return refused('no_login', 'this site does not know your key or token')
  }
  if (!isActive(known, now)) return refused('no_login', whyEnded(known, now))
  const { user, about, admin, token } = known
  return ok({
    user,
    key,
    browser: token ? `token ${token.name}` : about,
    isAdmin: admin === 1,
    others: token ? 'none' : others,
    ...(token && { token: { name: token.name, scope: token.scope } }),
  })
}

/** Explains why a key is no longer valid. */
export function whyEnded({ token, state, untilEpochMs }: KnownKey, now: number): string {
  const subject = token ? `the token ${token.name}` : 'your login'
  if (state === 'forgotten') return `${subject} was revoked because its user was removed`
  const isExpired = untilEpochMs !== undefined && untilEpochMs <= now
  const revokedEpochMs = token?.revokedEpochMs
  if (revokedEpochMs !== undefined) return `${subject} was revoked on ${dateText(revokedEpochMs)}`
  return `${subject} ${isExpired ? `expired on ${dateText(untilEpochMs)}` : 'was revoked'}`
}

function dateText(epochMs: number): string {
  return `${isoTime(epochMs).slice(0, 16).replace('T', ' ')} UTC`
}

export function openKeyWatch(tables: Tables): KeyWatch {
  const watchers = new Set<{ isValid(now: number): boolean; onEnded(): void }>()
  let timer: Timer | undefined
  const stopIfIdle = (): void => {
    if (watchers.size > 0) return
    timer?.stop()
    timer = undefined
  }
  const check = (): void => {
    const now = clock.now()
    for (const watcher of watchers) {
      if (watcher.isValid(now)) continue
      watchers.delete(watcher)
      watcher.onEnded()
    }
    stopIfIdle()
  }
  return {
    check,
    watch(key, onEnded, hasRole) {
      // The record of an expired key may be deleted.
      const wasKnown = get(tables, 'keys', key) !== undefined
      const isValid = (now: number): boolean => {
        const known = get(tables, 'keys', key)
        return (known ? isActive(known, now) : !wasKnown) && hasRole?.() !== false
      }
      const watcher = { isValid, onEnded }
      watchers.add(watcher)
      timer ??= clock.every(pollMs, check)
      return () => {
        watchers.delete(watcher)
        stopIfIdle()
      }
    },
  }
}
