// Sends the time zone that a job would have at its home.

import { readlinkSync } from 'node:fs'
import type { Terminal } from '../../base/terminal.ts'
import { attempt } from '../local-paths.ts'
import type { ScannedWork } from './scan-work.ts'

/** Returns `TZ`, unless the job has it already or the zone of this machine has no name. */
export function zoneVariables(
  { options, inheritsEnvironment }: ScannedWork,
  env: Terminal['env'],
): { name: string; value: string }[] {
  const isInherited = inheritsEnvironment && env['TZ'] !== undefined
  if (isInherited || options.environment?.some(({ name }) => name === 'TZ')) return []
  const linked = attempt(() => readlinkSync('/etc/localtime'))?.split('/zoneinfo/')[1]
  const value =
    linked ?? (process.env['TZ'] ? undefined : new Intl.DateTimeFormat().resolvedOptions().timeZone)
  return value ? [{ name: 'TZ', value }] : []
}
