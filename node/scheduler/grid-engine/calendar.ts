// Reads the running jobs and the advance reservations on each Grid Engine host [RENT-16].
//
// Grid Engine reports what is left of a consumable, so the requests of running jobs are added to
// obtain its total. As in the capacity, the selected queues of a host share the slots of the largest.

import { mebibyte } from '../../../protocol/base/units.ts'
import { neverMs, type NodeResources } from '../../../protocol/rules/market/calendar.ts'
import { clock } from '../../system/clock.ts'
import type { BatchShell, ListedNode, ListedUse } from '../batch/dialect.ts'
import { unreadable } from '../batch/shell.ts'
import { parseUtcTime } from '../batch/utc-time.ts'
import { blocks, field, isComplete, parseLimit, parseSize, resource } from './output.ts'

export interface CalendarConfig {
  /** Comma-separated. Default: all queues. */
  readonly queue?: string
  readonly memoryComplex?: string
  readonly gpuComplex?: string
  readonly perJobComplexes?: readonly string[]
}

export interface GridEngineListings {
  /** `qstat -f -r -F … -xml` */
  readonly queues: string
  /** `qhost -F … -xml` */
  readonly hosts: string
  /** `qrstat -ar … -xml` */
  readonly reservations: string
  /** `qstat -j` of the jobs that may run in a reservation. */
  readonly jobs: string
  /** `qconf -ssconf` */
  readonly settings: string
}

interface Instance {
  readonly queue: string
  readonly host: string
  /** The elements before the first job. */
  readonly head: string
  readonly jobs: readonly string[]
}

type HostUse = ListedUse & { readonly host: string; readonly isInReservation?: boolean }

/** Further jobs count in addition to their reservations. */
const jobsQueriedMax = 1_000
const unlimitedSeconds = parseLimit('INFINITY')!

export async function readGridEngineCalendar(
  shell: BatchShell,
  config: CalendarConfig,
  signal: AbortSignal,
): Promise<ListedNode[]> {
  const consumables = [config.memoryComplex ?? [], config.gpuComplex ?? []].flat()
  const shown = ['h_rt', 's_rt', ...consumables].join(',')
  const [queues, hosts, summary, settings] = await Promise.all([
    shell.output(['qstat', '-f', '-r', '-F', shown, '-u', '*', '-s', 'rs', '-xml'], signal),
    shell.output(['qhost', '-F', 'slots', '-xml'], signal),
    shell.output(['qrstat', '-u', '*', '-xml'], signal),
    shell.output(['qconf', '-ssconf'], signal),
  ])
  // These commands fail if all of their objects have ended in the meantime.
  const details = async (argv: string[], ids: (string | undefined)[]): Promise<string> =>
    ids.length === 0 ? '' : (await shell.run({ argv: [...argv, ids.join(',')] }, signal)).stdout
  const jobIds = instancesOf(queues)
    .filter(({ head }) => Number(field(head, 'slots_resv')) > 0)
    .flatMap((one) => one.jobs.map((job) => field(job, 'JB_job_number')))
  const [reservations, jobs] = await Promise.all([
    details(
      ['qrstat', '-xml', '-ar'],
      blocks(summary, 'ar_summary').map((one) => field(one, 'id')),
    ),
    details(['qstat', '-j'], [...new Set(jobIds)].slice(0, jobsQueriedMax)),
  ])
  return parseGridEngineCalendar(
    { queues, hosts, reservations, jobs, settings },
    config,
    clock.now(),
  )
}

/** @throws SchedulerFailure if a listing is malformed */
export function parseGridEngineCalendar(
  listings: GridEngineListings,
  config: CalendarConfig,
  nowEpochMs: number,
): ListedNode[] {
  if (!isComplete(listings.queues)) throw unreadable('qstat', listings.queues)
  const instances = instancesOf(listings.queues)
  const jobs = Map.groupBy(jobUses(instances, listings, config, nowEpochMs), ({ host }) => host)
  const reserved = Map.groupBy(reservationUses(listings.reservations, config), ({ host }) => host)
  const slotsLeft = parseHostSlots(listings.hosts)
  const usable = instances.filter(
    ({ queue, head }) =>
      isSelected(config, queue) && !/[cdDEosSu]/.test(field(head, 'state') ?? ''),
  )
  return [...Map.groupBy(usable, ({ host }) => host)].map(([name, own]) => {
    const running = jobs.get(name) ?? []
    const largest = (of: (head: string) => number | undefined): number =>
      Math.max(...own.map(({ head }) => of(head) ?? 0))
    const total = (key: keyof NodeResources, left: number): number =>
      running.reduce((sum, use) => sum + (use[key] ?? 0), left)
    const left = (complex = ''): number =>
      largest((head) => parseSize(resource(head, complex) ?? ''))
    const countsMemory = own.some(({ head }) => isConsumable(head, config.memoryComplex))
    const sharedLeft = slotsLeft.get(name)
    return {
      name,
      cores: largest((head) => parseSize(field(head, 'slots_total') ?? '')),
      ...(sharedLeft !== undefined && { sharedSlots: total('sharedSlots', sharedLeft) }),
      // qstat rounds to a thousandth of its unit.
      ...(countsMemory && {
        memoryMib: total('memoryMib', Math.ceil(left(config.memoryComplex) / mebibyte)),
      }),
      gpus: total('gpus', left(config.gpuComplex)),
      walltimeSecondsMax: largest((head) => parseLimit(resource(head, 'h_rt') ?? 'INFINITY')),
      uses: [...running.filter((use) => !use.isInReservation), ...(reserved.get(name) ?? [])].map(
        ({ host: _, isInReservation: __, ...use }) => use,
      ),
    }
  })
}

function instancesOf(text: string): Instance[] {
  return blocks(text, 'Queue-List').map((element) => {
    const [head = ''] = element.split('<job_list')
    const [queue = '', host = ''] = (field(head, 'name') ?? '').split('@')
    return { queue, host, head, jobs: blocks(element, 'job_list') }
  })
}

function isSelected(config: CalendarConfig, queue: string): boolean {
  return config.queue?.split(',').includes(queue) !== false
}

function isConsumable(head: string, complex: string | undefined): boolean {
  return ['hc', 'qc'].some((type) => head.includes(`<resource name="${complex}" type="${type}"`))
}

/** Returns the free slots of the hosts that limit them across their queues. */
function parseHostSlots(text: string): Map<string, number> {
  const found = new Map<string, number>()
  for (const part of text.split(/<host name=['"]/).slice(1)) {
    const left = /name=.slots. dominance=.hc.>(-?\d{1,9})/.exec(part)?.[1]
    if (left !== undefined) found.set(part.split(/['"]/, 1)[0]!, Number(left))
  }
  return found
}

/** Grid Engine plans with a job's time limit, or else `default_duration`, plus `DURATION_OFFSET`. */
function jobUses(
  instances: readonly Instance[],
  { settings, jobs }: GridEngineListings,
  config: CalendarConfig,
  nowEpochMs: number,
): HostUse[] {
  const offsetSeconds = parseLimit(/DURATION_OFFSET=([\d:]+)/i.exec(settings)?.[1] ?? '') ?? 60
  const byDefault = /^default_duration +(\S+)/m.exec(settings)?.[1]
  const inReservation = new Set(
    jobs
      .split(/^=+$/m)
      .filter((part) => /^ar_id: +[1-9]/m.test(part))
      .map((part) => /^job_number: +(\d+)/m.exec(part)?.[1]),
  )
  return instances.flatMap(({ queue, host, head, jobs: running }) =>
    running.map((job) => {
      const requests = valuesOf(job, /<(?:def_)?hard_request name="([^"<]*)"[^<>]*>([^<]*)/g)
      const limits = ['h_rt', 's_rt'].flatMap((name) => [requests.get(name), resource(head, name)])
      const seconds = shortest(limits) ?? shortest([byDefault]) ?? Infinity
      const endEpochMs = parseUtcTime(field(job, 'JAT_start_time')) + seconds * 1_000
      const slots = parseSize(field(job, 'slots') ?? '') ?? 1
      return {
        host,
        ...amountsOf({ queue, slots, requests }, config),
        fromEpochMs: 0,
        untilEpochMs: Math.min(
          neverMs,
          Math.max(endEpochMs, nowEpochMs) + (offsetSeconds + 1) * 1_000,
        ),
        isInReservation: inReservation.has(field(job, 'JB_job_number')),
      }
    }),
  )
}

/** Returns undefined if none of the time limits is finite. */
function shortest(limits: readonly (string | undefined)[]): number | undefined {
  const seconds = Math.min(...limits.map((one) => parseLimit(one ?? '') ?? Infinity))
  return seconds < unlimitedSeconds ? seconds : undefined
}

function reservationUses(text: string, config: CalendarConfig): HostUse[] {
  return blocks(text, 'ar_summary').flatMap((block) => {
    const fromEpochMs = parseUtcTime(field(block, 'start_time'))
    const untilEpochMs = parseUtcTime(field(block, 'end_time'))
    if (fromEpochMs === 0 || untilEpochMs === 0) throw unreadable('qrstat', block)
    const requests = valuesOf(block, /<resource name="([^"<]*)" type="([^"<]*)"/g)
    const granted = valuesOf(block, / queue_instance="([^"<]*)" +slots="(\d{1,9})"/g)
    return [...granted].map(([instance, slots]) => {
      const [queue = '', host = ''] = instance.split('@')
      const amounts = amountsOf({ queue, slots: Number(slots), requests }, config)
      return {
        host,
        ...amounts,
        fromEpochMs,
        untilEpochMs,
        reservation: field(block, 'name') ?? '',
      }
    })
  })
}

function valuesOf(text: string, pattern: RegExp): Map<string, string> {
  return new Map([...text.matchAll(pattern)].map(([, name = '', value = '']) => [name, value]))
}

function amountsOf(
  { queue, slots, requests }: { queue: string; slots: number; requests: Map<string, string> },
  config: CalendarConfig,
): NodeResources {
  const amount = (complex = ''): number =>
    (parseSize(requests.get(complex) ?? '') ?? 0) *
    (config.perJobComplexes?.includes(complex) ? 1 : slots)
  return {
    cores: isSelected(config, queue) ? slots : 0,
    sharedSlots: slots,
    memoryMib: Math.ceil(amount(config.memoryComplex) / mebibyte),
    gpus: amount(config.gpuComplex),
  }
}
