// The time limits of remote logins, with the real state machine behind them.

import type { Loop } from '../../../node/loop/loop.ts'
import { openWatchers } from '../../../node/loop/watchers.ts'
import { remoteViewer } from '../../../node/users/remote-keys.ts'
import { openRemoteLogins } from '../../../node/users/remote-logins.ts'
import { assert, suite } from '../../harness.ts'
import { federation, dispatch } from '../../protocol/machine/pair.ts'

const t = suite('remote logins')
const minuteMs = 60_000
const key = 'a'.repeat(64)

async function logIn(isAdmin: boolean) {
  const [world, site] = federation(1)
  const { tables } = site!
  const watchers = openWatchers()
  const push: Loop['push'] = (event) => {
    for (const effect of dispatch(world, site!, event)) {
      if (effect.kind === 'answer') watchers.respond(effect.request, effect.answer)
    }
  }
  const loop = { tables, push } as Loop
  const clock = { now: () => world.nowMs }
  const logins = openRemoteLogins({ loop, watchers, clock, staySeconds: 86_400 })
  assert.accepted(
    await logins.add({ user: 'ada', key, machine: 'laptop', isAdmin, addedBy: undefined }),
  )
  /** Sends a request after a pause, and returns the caller's role or the refusal. */
  return (minutes: number): string => {
    world.nowMs += minutes * minuteMs
    const viewer = remoteViewer(tables, key, world.nowMs)
    if (!viewer.ok) return viewer.refusal.detail
    return logins.noteUse(viewer.value)?.refusal.detail ?? (viewer.value.isAdmin ? 'admin' : 'user')
  }
}

t('[LOGIN-1] a login expires after the time set by console.session_lifetime', async () => {
  const requestAfter = await logIn(false)
  assert.equal(requestAfter(24 * 60 - 1), 'user')
  assert.match(requestAfter(1), /^your login expired on 2025-06-16/)
})

t("[LOGIN-1] an administrator's login lasts 12 hours, and ends after an idle hour", async () => {
  const busy = await logIn(true)
  for (let hour = 0; hour < 12; hour++) assert.equal(busy(59), 'admin')
  assert.match(busy(59), 'expired')
  const idle = await logIn(true)
  assert.match(idle(61), 'inactivity')
  assert.match(idle(0), 'was revoked')
})
