// Contains the filters and value formats that `squeue`, `sacct`, `sstat` and `sinfo` share.

import type { Context } from '../../base/command.ts'
import { hasEnded, isOwn, type Line } from '../../batch/rows.ts'
import { badUsage, type Parsed } from '../batch/getopt.ts'
import { account, partition, qos, slurmStates, type SlurmField } from './fields.ts'

/** How long squeue shows a finished job, like Slurm's MinJobAge. sacct shows it for longer. */
export const minJobAgeMs = 300_000

export function rejectUnsupported(command: string, parsed: Parsed, names: readonly string[]): void {
  const found = names.find((name) => parsed.has(name))
  if (found) throw badUsage(command, `--${found} is not supported by gridnode`)
}

/** Parses a state filter. Returns undefined if there is none, which selects unfinished jobs. */
export function parseStates(text: string | undefined): ReadonlySet<string> | 'all' | undefined {
  if (text === undefined) return undefined
  const words = text
    .toUpperCase()
    .split(',')
    .map((word) => word.trim())
  return words.includes('ALL') ? 'all' : new Set(words)
}

/** Returns the user that `--user` names, if it names one, so that the daemon sends no other jobs. */
export function onlyUser(parsed: Parsed): string | undefined {
  const users = parsed.values('user').flatMap((text) => text.split(','))
  return users.length === 1 && users[0] !== '' ? users[0] : undefined
}

export function matchesFilters(
  line: Line,
  parsed: Parsed,
  states: ReadonlySet<string> | 'all' | undefined,
  context: Context,
): boolean {
  const among = (name: string, value: string): boolean =>
    !parsed.has(name) || parsed.values(name).some((text) => text.split(',').includes(value))
  const ofAccount = [...parsed.values('account'), ...parsed.values('accounts')].flatMap((text) =>
    text.toLowerCase().split(','),
  )
  const { short, long } = slurmStates[line.state]
  const inState =
    states === 'all' ||
    (states === undefined ? !hasEnded(line) : states.has(short) || states.has(long))
  const mine = !parsed.has('me') || isOwn(context, line)
  // The scheduler chose the defaults of a native job. Omitting the job would suggest that it ended.
  const { native, queue, project } = line.row
  return (
    inState &&
    mine &&
    among('user', line.row.user) &&
    among('name', line.row.name) &&
    ((native && queue === '') || among('partition', partition(line))) &&
    (native !== undefined || among('qos', qos)) &&
    among('nodelist', line.site) &&
    (ofAccount.length === 0 ||
      (native !== undefined && project === '') ||
      ofAccount.includes(account(line).toLowerCase()))
  )
}

/** Returns whether the value must not be truncated. A pending array's task list may be. */
export function isWhole({ whole }: SlurmField, text: string): boolean {
  return whole === true && !text.includes('[')
}

/** SLURM_TIME_FORMAT=%s selects seconds since the epoch. Other formats are ignored. */
export function instantWriter({ terminal }: Context): (text: string) => string {
  if (terminal.env['SLURM_TIME_FORMAT'] !== '%s') return (text) => text
  const pattern = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d$/
  return (text) => (pattern.test(text) ? String(new Date(text).getTime() / 1_000) : text)
}

/** Formats a time as ctime(3) does: `Fri Nov 20 19:50:17 2026`, with a space-padded day. */
export function dateLine(epochMs: number): string {
  const [weekday, month, day = '', year, time] = new Date(epochMs).toString().split(' ')
  return [weekday, month, day.replace(/^0/, ' '), time, year].join(' ')
}
