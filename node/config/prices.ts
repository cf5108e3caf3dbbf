// What other sites may have here, and for how much: the price list, `[price.NAME]` for each row
// before `[tariff]`, and `[guests]`.

import * as v from 'valibot'
import { encode } from '../../protocol/base/encoding.ts'
import { parseSiteName, type SiteName } from '../../protocol/base/ids.ts'
import { ok, refuse } from '../../protocol/base/outcome.ts'
import { unshape } from '../../protocol/base/shape.ts'
import { formatBytes, microcreditsMax, type Microcredits } from '../../protocol/base/units.ts'
import type { GuestRules } from '../../protocol/rules/market/guests.ts'
import {
  otherwiseName,
  priceLimits,
  priceNamePattern,
  type HostPriceRow,
  type HostPrices,
} from '../../protocol/rules/market/prices.ts'
import * as fields from './fields.ts'
import { key, openKey, wanted } from './fields.ts'
import { buildZone, hoursField, type ZoneRead } from './queues.ts'
import type { SchedulerKind } from './scheduler.ts'

const yearSeconds = 366 * 86_400
const mebibyte = 2 ** 20
const asTariff = { otherwise: 'as in [tariff]' }
const amount = (): fields.Field<Microcredits> => fields.credits(microcreditsMax)

const homes = fields.lines('names of sites', (text) => {
  const site = parseSiteName(text)
  return site
    ? ok(site)
    : refuse({
        detail: `expected the name of a site, got ${JSON.stringify(text)}`,
      })
})

export const priceSchema = v.strictObject({
  hours: key(
    'When it counts, such as "mon-fri 18:00-08:00" or "sat,sun", in site.time_zone.',
    hoursField(),
    [],
    { otherwise: 'always' },
  ),
  whole_walltime: key(
    'Only for tasks whose whole walltime lies in these hours. Otherwise the time of the bid ' +
      'decides, however long the task runs.',
    fields.flag(),
    false,
  ),
  homes: key('The sites whose jobs it is for.', homes, [], { otherwise: 'all sites' }),
  gpus: openKey(
    'Only for tasks with graphics processors (true) or without (false).',
    fields.flag(),
    { otherwise: 'both', example: 'true' },
  ),
  memory_min: openKey(
    'Only for tasks that ask for so much memory.',
    fields.bytes({ min: mebibyte, max: 2 ** 52 }),
    { otherwise: 'any', example: '"256GiB"' },
  ),
  cores_min: openKey(
    'Only for tasks that ask for so many cores.',
    fields.integer({ min: 1, max: 65_536 }),
    { otherwise: 'any', example: '32' },
  ),
  walltime_max: openKey(
    'Only for tasks that ask for at most so much time.',
    fields.seconds({ min: 1, max: yearSeconds }),
    { otherwise: 'any', example: '"1h"' },
  ),
  queue: openKey(
    "A queue of this site's own scheduler: tasks at this price run there. It is for what a node " +
      'of that queue can take. Not with the embedded executor and HTCondor.',
    fields.text('the name of a queue', /^[A-Za-z0-9._@-]{1,64}$/),
    { otherwise: 'where tasks go that pay by [tariff]', example: '"bigmem"' },
  ),
  task: openKey('What a task pays for its start.', amount(), { ...asTariff, example: '"0 cr"' }),
  core_hour: openKey('What it pays for an hour of a core.', amount(), {
    ...asTariff,
    example: '"1 cr"',
  }),
  gib_hour: openKey('What it pays for an hour of a GiB of memory.', amount(), {
    ...asTariff,
    example: '"0 cr"',
  }),
  gpu_hour: openKey('What it pays for an hour of a graphics processor.', amount(), {
    ...asTariff,
    example: '"12 cr"',
  }),
  load_factor_max: openKey(
    'So many times that when the site is full.',
    fields.permille({ min: 1_000, max: 1_000_000 }),
    { ...asTariff, example: '1' },
  ),
})

/** More than a list may have: then all of its names are looked at, and the number is said. */
const namesRead = 1_000

export const priceSections = {
  price: wanted(
    'The price list: prices for certain hours, sites or tasks, each with a section [price.NAME]. ' +
      'The first that matches counts, in the order of the file, and else [tariff].',
    fields.tableOf(
      'prices',
      {
        expected: 'a name of a-z, 0-9 and - that begins with a letter',
        max: namesRead,
        limit: priceLimits.rows,
        ok: (one) => priceNamePattern.test(one),
      },
      fields.section('price.NAME', priceSchema),
    ),
  ),
}

export const guestsSection = v.object({
  hours: key(
    'When jobs of other sites may run here, such as "mon-fri 18:00-08:00", in site.time_zone. ' +
      'Only tasks whose whole walltime ends in time are taken.',
    hoursField(),
    [],
    { otherwise: 'always' },
  ),
  cores: key(
    'On how many cores, all of them together. 0: no limit.',
    fields.integer({ min: 0, max: 10_000_000 }),
    0,
  ),
})

export interface GuestsRead extends ZoneRead {
  readonly guests: v.InferOutput<typeof guestsSection>
}

/** Undefined: they may always run, on all cores. */
export function buildGuests(read: GuestsRead): GuestRules | undefined {
  const { hours, cores } = read.guests
  if (hours.length === 0 && cores === 0) return undefined
  return { hours: hours.flatMap(({ spans }) => spans), ...buildZone(read), cores }
}

type RowRead = v.InferOutput<typeof priceSchema>

export interface PricesRead extends ZoneRead {
  readonly price: readonly (readonly [string, RowRead])[]
  readonly scheduler: { readonly kind?: SchedulerKind }
  readonly tariff: {
    readonly task: Microcredits
    readonly core_hour: Microcredits
    readonly gib_hour: Microcredits
    readonly gpu_hour: Microcredits
    readonly load_factor_max: number
  }
}

/** The rows before `[tariff]`, which is the last. */
export function buildPrices({ price, tariff, ...zone }: Omit<PricesRead, 'scheduler'>): HostPrices {
  const { offsetMinutes, offsetChanges, timeZone } = buildZone(zone)
  return {
    offset_minutes: offsetMinutes,
    ...(offsetChanges && { offset_changes: offsetChanges }),
    ...(timeZone !== undefined && { time_zone: timeZone }),
    rows: price.map(([name, read]) => rowOf(name, read, tariff)),
  }
}

/** Queues of the local scheduler that rows name. */
export function queuesIn({ rows }: HostPrices): readonly string[] {
  return [...new Set(rows.flatMap(({ queue }) => queue ?? []))]
}

function rowOf(name: string, read: RowRead, tariff: PricesRead['tariff']): HostPriceRow {
  const { gpus, memory_min: memory, cores_min: cores, walltime_max: walltime } = read
  return {
    name,
    ...(read.hours.length > 0 && { hours: read.hours.map(({ text }) => text) }),
    ...(read.whole_walltime && { whole_walltime: {} }),
    ...(read.homes.length > 0 && { homes: read.homes as readonly SiteName[] }),
    ...(gpus !== undefined && { gpus: Number(gpus) }),
    ...(memory !== undefined && { memory_mib_min: Math.ceil(memory / mebibyte) }),
    ...(cores !== undefined && { cores_min: cores }),
    ...(walltime !== undefined && { walltime_seconds_max: walltime }),
    ...(read.queue !== undefined && { queue: read.queue }),
    task: read.task ?? tariff.task,
    core_hour: read.core_hour ?? tariff.core_hour,
    gib_hour: read.gib_hour ?? tariff.gib_hour,
    gpu_hour: read.gpu_hour ?? tariff.gpu_hour,
    factor_permille_max: read.load_factor_max ?? tariff.load_factor_max,
  }
}

const withoutQueues: Partial<Record<SchedulerKind, string>> = {
  embedded: 'the embedded executor',
  htcondor: 'HTCondor',
}

/** What is wrong with rows that are each right by themselves. */
export function* priceFaults(read: PricesRead): Iterable<readonly [readonly string[], string]> {
  const { rows, hoursPerRow, homesPerRow, bytes } = priceLimits
  for (const [name, row] of read.price) {
    if (name === otherwiseName) {
      yield [['price', name], 'this name is that of [tariff]; choose another']
    }
    if (row.whole_walltime && row.hours.length === 0) {
      yield [['price', name, 'whole_walltime'], 'this key requires hours in the same section']
    }
    const noQueues = withoutQueues[read.scheduler.kind ?? 'embedded']
    if (row.queue !== undefined && noQueues !== undefined) {
      yield [['price', name, 'queue'], `${noQueues} has no queues`]
    }
    for (const [what, most] of [
      ['hours', hoursPerRow],
      ['homes', homesPerRow],
    ] as const) {
      if (row[what].length <= most) continue
      yield [['price', name, what], `expected at most ${most}, got ${row[what].length}`]
    }
  }
  const count = read.price.length
  if (count > rows) return void (yield [['price'], `${count} rows, at most ${rows}`])
  const { offset_minutes, rows: built } = buildPrices(read)
  const size = Buffer.byteLength(encode(unshape({ offset_minutes, rows: built })))
  if (size <= bytes) return
  yield [
    ['price'],
    `the list takes ${formatBytes(size)} in offers, at most ` +
      `${formatBytes(bytes)}; give rows shorter names or fewer homes`,
  ]
}
