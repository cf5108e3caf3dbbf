// [ADMIT-11] Keeps an agent of this version running for each user who has listed or moved jobs.

import { lstatSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { clock } from '../../system/clock.ts'
import { versionName } from '../spool.ts'
import { isAway } from './moves.ts'
import { startAgent } from './start-agent.ts'
import type { Service } from './state.ts'

/** An agent shows every second that it works. */
const silenceMsMax = 3_000
const restartMs = 5_000
const unreportedMsMax = 60_000

/** Returns the function that makes one pass. */
export function openAgents(service: Service): () => Promise<void> {
  const silent = new Map<number, { readonly sinceMs: number; readonly startedMs: number }>()
  return async () => {
    const away = [...service.records.proxies.values()].filter(isAway)
    const users = new Set([...service.listed.values(), ...away].map(({ uid }) => uid))
    for (const uid of silent.keys()) if (!users.has(uid)) silent.delete(uid)
    for (const uid of service.agentFaults.keys())
      if (!silent.has(uid)) service.agentFaults.delete(uid)
    for (const uid of users) {
      const spool = join(service.paths.spool, String(uid))
      const timeOf = (name: string) =>
        lstatSync(join(spool, name), { throwIfNoEntry: false })?.mtimeMs
      const isCurrent = timeOf(versionName) !== undefined
      if (isCurrent && Math.abs(clock.systemNow() - (timeOf('pulse') ?? 0)) < silenceMsMax) {
        silent.delete(uid)
        continue
      }
      const now = clock.monotonicMs()
      const { sinceMs = now, startedMs = -Infinity } = silent.get(uid) ?? {}
      const isBroken = now - sinceMs > unreportedMsMax
      if (now - startedMs < (isBroken ? unreportedMsMax / 2 : restartMs)) continue
      const replaces = !isCurrent && !silent.has(uid)
      silent.set(uid, { sinceMs, startedMs: now })
      const why = `its agent does not respond; see ${spool}/agent.log on ${hostname()}`
      if (isBroken) service.agentFaults.set(uid, why)
      await service.attempt(`start the agent of user ${uid}`, async () => {
        await startAgent(service, uid, replaces)
        if (isBroken) throw new Error(`it does not respond; see ${spool}/agent.log`)
      })
    }
  }
}
