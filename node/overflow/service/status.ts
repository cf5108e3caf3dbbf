// The status file of the overflow service, which `health` and `overflow status` read.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  integer,
  list,
  oneOf,
  openRecord,
  shaped,
  text,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { clock } from '../../system/clock.ts'
import { parseJson } from '../../system/decoding.ts'
import { overflowPaths } from '../settings.ts'

const count = integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const statusShape = openRecord({
  updatedEpochMs: count,
  state: oneOf('open', 'full', 'no_daemon', 'no_slurm', 'stopped'),
  openCores: count,
  proxies: count,
  problems: list(text({ bytesMax: 4_096 }), { max: 64 }),
})

export type ServiceStatus = Shaped<typeof statusShape>

interface Finding {
  readonly code: string
  readonly problem: string
  readonly fix: string
}

/** Longer than the deadline of a Slurm command. */
const staleMs = 90_000

export const stateTexts: Readonly<Record<ServiceStatus['state'], string>> = {
  open: 'other sites have free cores',
  full: 'no other site has free cores, so jobs queue there',
  no_daemon: 'the overflow service cannot reach the daemon',
  no_slurm: 'the overflow service cannot use the proxy partition',
  stopped: 'the overflow service is not running',
}

export const statusFile = (run: string): string => join(run, 'status.json')

export function readStatus(run: string = overflowPaths.run): ServiceStatus {
  const file = statusFile(run)
  const status = shaped(statusShape, existsSync(file) && parseJson(readFileSync(file, 'utf8')))
  return status.ok && status.value.updatedEpochMs + staleMs > clock.systemNow()
    ? status.value
    : { updatedEpochMs: 0, state: 'stopped', openCores: 0, proxies: 0, problems: [] }
}

export function serviceFindings({ state, problems } = readStatus()): readonly Finding[] {
  const fix =
    state === 'stopped' ? 'systemctl start gridnode-overflow' : 'journalctl -u gridnode-overflow'
  return state === 'open' || state === 'full'
    ? problems.map((problem) => ({
        code: 'overflow_failing',
        problem: `the overflow service ${problem}`,
        fix,
      }))
    : [{ code: `overflow_${state}`, problem: [stateTexts[state], ...problems].join('; '), fix }]
}
