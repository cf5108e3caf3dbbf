// [GAIN-5] Keeps the totals of the gain by day and user: those of recent days in memory, and the others in a file each.
//
// Invariant: a day in memory includes its file, so writing the file again loses nothing.

import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  addGain,
  gainDaysMax,
  gainFields,
  noGain,
  type GainSums,
} from '../../../protocol/api/gain.ts'
import { gainDate } from '../../../protocol/api/text/gain-text.ts'
import {
  integer,
  list,
  openRecord,
  optional,
  shaped,
  text,
  type Optional,
  type Shape,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { dayMs } from '../../../protocol/base/units.ts'
import { clock } from '../../system/clock.ts'
import { parseJson } from '../../system/decoding.ts'
import { messageOf } from '../../system/failure.ts'
import { replaceFile } from '../../system/files.ts'
import type { Logger } from '../../system/logger.ts'

export const usersPerDayMax = 2_000
export const signedShape = integer({ min: -Number.MAX_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER })
/** A zero is omitted. */
export const sumsShape = openRecord(
  Object.fromEntries(gainFields.map((name) => [name, optional(signedShape)])) as Record<
    keyof GainSums,
    Optional<number>
  >,
)
export const dayShape = openRecord({
  day: signedShape,
  users: list(openRecord({ user: text({ bytesMax: 256 }), sums: sumsShape }), {
    max: usersPerDayMax + 1,
  }),
})

type StoredDay = Shaped<typeof dayShape>
/** The user '' has the guest jobs, and those that are not kept by name. */
type Users = Map<string, GainSums>

export interface DailyTotals {
  add(day: number, user: string, more: Partial<GainSums>): void
  /** Without a user, returns the sums of the site. */
  read(day: number, user: string | undefined): GainSums
  /** Moves the earlier days to their files, and returns the others. */
  storeBefore(day: number): StoredDay[]
  /** Returns whether the user had any totals. Those of the site stay the same. */
  erase(user: string): Promise<boolean>
}

interface Parts {
  readonly directory: string
  readonly logger: Pick<Logger, 'warn'>
  readonly stored: readonly StoredDay[]
}

/** In days since the epoch. */
export const dayOf = (epochMs: number): number => Math.floor(epochMs / dayMs)

export function openDailyTotals({ directory, logger, stored }: Parts): DailyTotals {
  const recent = new Map(stored.map((one) => [one.day, usersOf(one)]))
  const pathOf = (day: number): string => join(directory, `${gainDate(day * dayMs)}.json`)
  const load = (day: number): Users =>
    recent.get(day) ?? usersOf(readStored(pathOf(day), dayShape, logger))
  const write = (day: number, users: Users): void => writeStored(pathOf(day), storedDay(day, users))
  const storedDays = (): number[] =>
    (existsSync(directory) ? readdirSync(directory) : [])
      .filter((name) => /^\d{4}-\d\d-\d\d\.json$/.test(name))
      .map((name) => dayOf(Date.parse(name.slice(0, 10))))
      .sort((a, b) => a - b)
  return {
    add(day, user, more) {
      const users = load(day)
      addTo(users, users.has(user) || users.size < usersPerDayMax ? user : '', more)
      recent.set(day, users)
    },
    read: (day, user) =>
      user === undefined
        ? [...load(day).values()].reduce(addGain, noGain)
        : (load(day).get(user) ?? noGain),
    storeBefore(first) {
      for (const [day, users] of recent) {
        if (day >= first) continue
        write(day, users)
        recent.delete(day)
        // A limit by age would let a wrong clock delete everything.
        for (const old of storedDays().slice(0, -gainDaysMax)) rmSync(pathOf(old))
      }
      return Array.from(recent, ([day, users]) => storedDay(day, users))
    },
    async erase(user) {
      let isFound = false
      for (const day of new Set([...recent.keys(), ...storedDays()])) {
        await clock.sleep(0)
        const users = load(day)
        const sums = users.get(user)
        if (!sums) continue
        isFound = true
        users.delete(user)
        addTo(users, '', sums)
        if (existsSync(pathOf(day))) write(day, users)
      }
      return isFound
    },
  }
}

function addTo(users: Users, user: string, more: Partial<GainSums>): void {
  users.set(user, addGain(users.get(user) ?? noGain, more))
}

function usersOf(stored: StoredDay | undefined): Users {
  return new Map(stored?.users.map(({ user, sums }) => [user, addGain(noGain, sums)]))
}

function storedDay(day: number, users: Users): StoredDay {
  const withoutZeros = (sums: GainSums) =>
    Object.fromEntries(Object.entries(sums).filter(([, value]) => value !== 0))
  return { day, users: Array.from(users, ([user, sums]) => ({ user, sums: withoutZeros(sums) })) }
}

/** Never throws. A file that cannot be read is set aside, so that it is not overwritten. */
export function readStored<T>(path: string, shape: Shape<T>, logger: Parts['logger']) {
  if (!existsSync(path)) return undefined
  const warn = (error: unknown): void =>
    logger.warn('cannot read a part of the report on the gain', { path, error: messageOf(error) })
  try {
    const read = shaped(shape, parseJson(readFileSync(path, 'utf8')))
    if (read.ok) return read.value
    warn(new Error(read.refusal.detail))
  } catch (error) {
    warn(error)
  }
  try {
    renameSync(path, `${path}.damaged`)
  } catch (error) {
    warn(error)
  }
  return undefined
}

export function writeStored(path: string, value: object): void {
  if (!existsSync(dirname(path))) mkdirSync(dirname(path), { mode: 0o700 })
  replaceFile(path, JSON.stringify(value), 0o600)
}
