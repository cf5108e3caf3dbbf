// The config sections for guest jobs: the price list (`[price.NAME]` rules, which take precedence
// over `[tariff]`) and the limits in `[guests]`.

import * as v from 'valibot'
import { encode } from '../../protocol/base/encoding.ts'
import { unshape } from '../../protocol/base/shape.ts'
import {
  formatBytes,
  mebibyte,
  microcreditsMax,
  type Microcredits,
} from '../../protocol/base/units.ts'
import {
  traitsOf,
  type SchedulerKind,
} from '../../protocol/rules/jobs/platform/scheduler-traits.ts'
import { guestYieldSecondsDefault } from '../../protocol/rules/market/guest-rank.ts'
import type { GuestRules } from '../../protocol/rules/market/guests.ts'
import {
  defaultRowName,
  priceLimits,
  priceNamePattern,
  type HostPriceRow,
  type HostPrices,
} from '../../protocol/rules/market/prices.ts'
import * as fields from './fields.ts'
import { key, optionalKey, requiredKey } from './fields.ts'
import { buildZone, hoursField, type ZoneRead } from './queues.ts'

const yearSeconds = 366 * 86_400
const noticeSecondsDefault = 120
const asTariff = { otherwise: 'as in [tariff]' }
const amount = (): fields.Field<Microcredits> => fields.credits(microcreditsMax)

export const priceSchema = v.strictObject({
  job_type: optionalKey(
    'Restricts this price to rentals ("rentals"), or to jobs submitted with --interruptible, ' +
      'whose tasks this site may then interrupt ("interruptible"). Such sections take precedence ' +
      'over all others.',
    fields.word('rentals', 'interruptible'),
    { otherwise: 'all jobs', example: '"interruptible"' },
  ),
  notice: optionalKey(
    'With job_type = "interruptible": time between SIGTERM and SIGKILL when a task is interrupted.',
    fields.seconds({ min: 10, max: 3_600 }),
    { otherwise: '2m', example: '"2m"' },
  ),
  hours: key(
    'Hours during which this price applies, such as "mon-fri 18:00-08:00" or "sat,sun", in ' +
      'site.time_zone.',
    hoursField(),
    [],
    { otherwise: 'always' },
  ),
  whole_walltime: key(
    'If true, this price applies only to tasks whose entire walltime falls within hours. ' +
      'Otherwise the time of the bid decides, regardless of how long the task runs.',
    fields.flag(),
    false,
  ),
  homes: key('Sites to whose jobs this price applies.', fields.siteNames(), [], {
    otherwise: 'all sites',
  }),
  gpus: optionalKey(
    'Restricts this price to tasks with GPUs (true) or without GPUs (false).',
    fields.flag(),
    { otherwise: 'both', example: 'true' },
  ),
  gpu_model: optionalKey(
    'Restricts this price to tasks that request this GPU model, such as a MIG slice. Such ' +
      'sections take precedence over all others without job_type.',
    fields.text('a GPU model', /^[A-Za-z0-9_. -]{1,64}$/),
    { otherwise: 'any', example: '"a100_1g.10gb"' },
  ),
  memory_min: optionalKey(
    'Restricts this price to tasks that request at least this much memory.',
    fields.bytes({ min: mebibyte, max: 2 ** 52 }),
    { otherwise: 'any', example: '"256GiB"' },
  ),
  cores_min: optionalKey(
    'Restricts this price to tasks that request at least this many cores.',
    fields.integer({ min: 1, max: 65_536 }),
    { otherwise: 'any', example: '32' },
  ),
  bytes_min: optionalKey(
    'Restricts this price to jobs whose inputs, remote inputs and image, divided by the number ' +
      'of tasks, have at least this size. Such sections take precedence over the usual ones.',
    fields.bytes({ min: 1, max: 2 ** 52 }),
    { otherwise: 'any', example: '"10GiB"' },
  ),
  walltime_max: optionalKey(
    'Restricts this price to tasks that request at most this walltime.',
    fields.seconds({ min: 1, max: yearSeconds }),
    { otherwise: 'any', example: '"1h"' },
  ),
  queue: optionalKey(
    'Queue of the local scheduler in which tasks at this price run. The price then applies ' +
      'only to tasks that fit on a node of that queue. Not supported with the embedded executor ' +
      'or HTCondor.',
    fields.text('a queue name', /^[A-Za-z0-9._@-]{1,64}$/),
    { otherwise: 'the queue used for tasks priced by [tariff]', example: '"bigmem"' },
  ),
  task: optionalKey('Fixed price per task started.', amount(), { ...asTariff, example: '"0 cr"' }),
  core_hour: optionalKey('Price per core-hour.', amount(), {
    ...asTariff,
    example: '"1 cr"',
  }),
  gib_hour: optionalKey('Price per GiB-hour of memory.', amount(), {
    ...asTariff,
    example: '"0 cr"',
  }),
  gpu_hour: optionalKey('Price per GPU-hour.', amount(), {
    ...asTariff,
    example: '"12 cr"',
  }),
  load_factor_max: optionalKey(
    'Factor by which these prices are multiplied at full load.',
    fields.permille({ min: 1_000, max: 1_000_000 }),
    { ...asTariff, example: '1' },
  ),
})

/**
 * Deliberately above the row limit, so that an oversized list is still validated and its row count
 * reported.
 */
const namesRead = 1_000

export const priceSections = {
  price: requiredKey(
    'Price list: prices for specific hours, sites or tasks, each defined in a [price.NAME] ' +
      'section. The first matching section in the file applies. If none matches, [tariff] ' +
      'applies.',
    fields.tableOf(
      'prices',
      {
        expected: 'a name of a-z, 0-9 and - that starts with a letter',
        max: namesRead,
        limit: priceLimits.rows,
        ok: (one) => priceNamePattern.test(one),
      },
      fields.section('price.NAME', priceSchema),
    ),
  ),
}

export const yieldForDefault = `${guestYieldSecondsDefault / 3_600}h`

export const guestsSection = v.object({
  hours: key(
    'Hours during which guest jobs may run, such as "mon-fri 18:00-08:00", in site.time_zone. ' +
      'A task is accepted only if its entire walltime falls within these hours.',
    hoursField(),
    [],
    { otherwise: 'always' },
  ),
  cores: key(
    'Maximum number of cores used by all guest jobs together. 0 means no limit.',
    fields.integer({ min: 0, max: 10_000_000 }),
    0,
  ),
  yield_for: key(
    'Time for which a pending guest job yields to local jobs that are submitted after it. It then ' +
      'gets the priority of a local job, if the scheduler permits that.',
    fields.seconds({ min: 1, max: 365 * 86_400 }),
    yieldForDefault,
  ),
  copies: key(
    'Accept siblings: guest jobs that are also queued at other sites. A sibling is cancelled without ' +
      'charge if another starts first, and may occupy its cores for up to a minute before that.',
    fields.flag(),
    true,
  ),
})

interface GuestsRead extends ZoneRead {
  readonly guests: v.InferOutput<typeof guestsSection>
}

export interface GuestQueue {
  readonly acceptsCopies: boolean
  readonly yieldSeconds: number
}

export function buildGuestQueue({ guests }: GuestsRead): GuestQueue {
  return { acceptsCopies: guests.copies, yieldSeconds: guests.yield_for }
}

/** Returns undefined if guest jobs may run at any time on all cores. */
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

/** Builds the price rules that precede `[tariff]`, which is the fallback. */
export function buildPrices({ price, tariff, ...zone }: Omit<PricesRead, 'scheduler'>): HostPrices {
  const { offsetMinutes, offsetChanges, timeZone } = buildZone(zone)
  return {
    offset_minutes: offsetMinutes,
    ...(offsetChanges && { offset_changes: offsetChanges }),
    ...(timeZone !== undefined && { time_zone: timeZone }),
    // [PRICE-9] [RENT-4] Offers list these groups of rows separately, so they cannot interleave.
    rows: price
      .map(([name, read]) => rowOf(name, read, tariff))
      .toSorted((a, b) => groupOf(a) - groupOf(b)),
  }
}

function groupOf(row: HostPriceRow): number {
  if (row.for !== undefined) return 0
  if (row.gpu_model !== undefined) return 1
  return row.bytes_min === undefined ? 3 : 2
}

/** Returns the local scheduler queues that the price rules name. */
export function queuesIn({ rows }: HostPrices): readonly string[] {
  return [...new Set(rows.flatMap(({ queue }) => queue ?? []))]
}

function rowOf(name: string, read: RowRead, tariff: PricesRead['tariff']): HostPriceRow {
  const { gpus, memory_min: memory, cores_min: cores, walltime_max: walltime } = read
  return {
    name,
    ...(read.job_type !== undefined && { for: read.job_type }),
    ...(read.job_type === 'interruptible' && { notice_s: read.notice ?? noticeSecondsDefault }),
    ...(read.hours.length > 0 && { hours: read.hours.map(({ text }) => text) }),
    ...(read.whole_walltime && { whole_walltime: {} }),
    ...(read.homes.length > 0 && { homes: read.homes }),
    ...(gpus !== undefined && { gpus: Number(gpus) }),
    ...(read.gpu_model !== undefined && { gpu_model: read.gpu_model }),
    ...(memory !== undefined && { memory_mib_min: Math.ceil(memory / mebibyte) }),
    ...(cores !== undefined && { cores_min: cores }),
    ...(read.bytes_min !== undefined && { bytes_min: read.bytes_min }),
    ...(walltime !== undefined && { walltime_seconds_max: walltime }),
    ...(read.queue !== undefined && { queue: read.queue }),
    task: read.task ?? tariff.task,
    core_hour: read.core_hour ?? tariff.core_hour,
    gib_hour: read.gib_hour ?? tariff.gib_hour,
    gpu_hour: read.gpu_hour ?? tariff.gpu_hour,
    factor_permille_max: read.load_factor_max ?? tariff.load_factor_max,
  }
}

/** Yields the price list errors that the schemas of individual keys cannot detect. */
export function* priceIssues(read: PricesRead): fields.Issues {
  const { rows, hoursPerRow, homesPerRow, bytes } = priceLimits
  const { title, hasQueues, allowsInterruptible } = traitsOf(read.scheduler.kind ?? 'embedded')
  for (const [name, row] of read.price) {
    if (name === defaultRowName) {
      yield [['price', name], 'this name is reserved for [tariff]; choose another']
    }
    if (row.whole_walltime && row.hours.length === 0) {
      yield [['price', name, 'whole_walltime'], 'this key requires hours in the same section']
    }
    if (row.notice !== undefined && row.job_type !== 'interruptible') {
      yield [
        ['price', name, 'notice'],
        'this key requires job_type = "interruptible" in the same section',
      ]
    }
    if (row.job_type === 'interruptible' && !allowsInterruptible) {
      yield [['price', name, 'job_type'], `a ${title} site cannot run interruptible tasks`]
    }
    if (row.gpu_model !== undefined && row.job_type !== undefined) {
      yield [['price', name, 'gpu_model'], 'this key cannot be combined with job_type']
    }
    if (row.queue !== undefined && !hasQueues) {
      yield [['price', name, 'queue'], `${title} has no queues`]
    }
    for (const [what, max] of [
      ['hours', hoursPerRow],
      ['homes', homesPerRow],
    ] as const) {
      if (row[what].length <= max) continue
      yield [['price', name, what], `expected at most ${max}, got ${row[what].length}`]
    }
  }
  const count = read.price.length
  if (count > rows) {
    yield [['price'], `${count} prices are defined, but the limit is ${rows}`]
    return
  }
  const { offset_minutes, rows: built } = buildPrices(read)
  const size = Buffer.byteLength(encode(unshape({ offset_minutes, rows: built })))
  if (size <= bytes) return
  yield [
    ['price'],
    `the price list takes ${formatBytes(size)} in an offer, but the limit is ` +
      `${formatBytes(bytes)}; use shorter names or fewer homes`,
  ]
}
