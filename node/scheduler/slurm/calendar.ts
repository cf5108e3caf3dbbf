// Reads the running jobs and the reservations on each Slurm node [RENT-16].

import { expandHostlist } from '../../../protocol/base/hostlist.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import { neverMs } from '../../../protocol/rules/market/calendar.ts'
import { clock } from '../../system/clock.ts'
import type { BatchShell, ListedNode, ListedUse } from '../batch/dialect.ts'
import { parseIndexes } from '../batch/indexes.ts'
import { unreadable } from '../batch/shell.ts'
import { parseNodeRows, type NodeRow } from './capacity.ts'
import { nodesArguments } from './commands.ts'

export interface SlurmListings {
  readonly nodes: string
  readonly topology: string
  readonly jobs: string
  readonly reservations: string
}

interface SlurmJob {
  readonly nodes: readonly string[]
  readonly cpus: number
  readonly untilEpochMs: number
  readonly reservation: string
}

interface Period {
  readonly fromEpochMs: number
  readonly untilEpochMs: number
}

interface SlurmReservation {
  readonly name: string
  readonly nodes: readonly string[]
  readonly periods: readonly Period[]
  readonly cpus: number
  /** By node. Empty for whole nodes, and until Slurm has saved a new reservation to disk. */
  readonly coreIds: ReadonlyMap<string, readonly number[] | undefined>
}

export const topologyCommand = ['sinfo', '--all', '-h', '-e', '-o', '%R %c %X %Y']
const jobFields = 'NodeList:|,NumCPUs:|,EndTime:|,Reservation:|'
/** The limit of `rentals.lead_time_max`. */
const aheadMs = 90 * 86_400_000
const periodsMax = 100

/** @param partitions comma-separated; Slurm's default partition if undefined */
export async function readSlurmCalendar(
  shell: BatchShell,
  partitions: string | undefined,
  signal: AbortSignal,
): Promise<ListedNode[]> {
  const [nodes, topology, jobs, reservations] = await Promise.all([
    shell.output(['sinfo', ...nodesArguments()], signal),
    shell.output(topologyCommand, signal),
    shell.output(['squeue', '--all', '-h', '-t', 'R,S,CF', '-O', jobFields], signal),
    shell.output(['scontrol', '-o', 'show', 'reservation'], signal),
  ])
  return parseSlurmCalendar({ nodes, topology, jobs, reservations }, partitions, clock.now())
}

/** @throws SchedulerFailure if a listing is malformed */
export function parseSlurmCalendar(
  listings: SlurmListings,
  partitions: string | undefined,
  nowEpochMs: number,
): ListedNode[] {
  const all = parseNodeRows(listings.nodes, 'reservations')
  if (!all) throw unreadable('sinfo', listings.nodes)
  const jobs = byNode(listings.jobs.split('\n').filter(Boolean).map(parseJob))
  const reservations = byNode(
    listings.reservations
      .split('\n')
      .filter((line) => line.startsWith('ReservationName='))
      .map((line) => parseReservation(line, nowEpochMs)),
  )
  const rows = all
    .filter(
      (row) => row.usable && (partitions?.split(',').includes(row.partition) ?? row.isDefault),
    )
    .sort((a, b) => a.walltimeSecondsMax - b.walltimeSecondsMax)
  return [...new Map(rows.map((row) => [row.node, row])).values()].map((row) => {
    const threads = cpusPerCore(listings.topology, row.partition)
    const reserved = reservations.get(row.node) ?? []
    return {
      name: row.node,
      cores: row.cores,
      memoryMib: row.memoryBytes / mebibyte,
      gpus: row.gpus,
      walltimeSecondsMax: row.walltimeSecondsMax,
      threadsPerCore: threads,
      uses: [
        ...jobUses(row, jobs.get(row.node) ?? [], { reserved, threads }),
        ...reserved.flatMap((one) => reservationUses(row, one, threads)),
      ],
    }
  })
}

/** Jobs request CPUs, which may be hardware threads, whereas reservations count cores. */
export function cpusPerCore(
  topology: string,
  partition: string,
  per: 'core' | 'socket' = 'core',
): number {
  const lines = topology.split('\n').filter((line) => line.startsWith(`${partition} `))
  const ratios = lines.map((line) => {
    const [, cpus = 0, sockets = 0, cores = 0] = line.split(' ').map(Number)
    return Math.floor(cpus / (per === 'core' ? sockets * cores : sockets))
  })
  const smallest = Math.min(...ratios)
  return smallest > 0 && smallest <= (per === 'core' ? 64 : 4_096) ? smallest : 1
}

function byNode<Item extends { readonly nodes: readonly string[] }>(
  items: readonly Item[],
): Map<string, Item[]> {
  const found = new Map<string, Item[]>()
  for (const item of items) {
    for (const node of item.nodes) {
      found.getOrInsert(node, []).push(item)
    }
  }
  return found
}

/**
 * squeue does not report how a job's CPUs are distributed. The CPUs that the single-node jobs do not
 * account for are therefore in use until the last multi-node job ends.
 */
function jobUses(
  row: NodeRow,
  jobs: readonly SlurmJob[],
  {
    reserved,
    threads,
  }: { readonly reserved: readonly SlurmReservation[]; readonly threads: number },
): ListedUse[] {
  const isCovered = ({ reservation, untilEpochMs }: SlurmJob): boolean =>
    reserved.some(
      ({ name, periods }) =>
        name === reservation && untilEpochMs <= periods[0]!.untilEpochMs + 1_000,
    )
  const use = (cpus: number, untilEpochMs: number): ListedUse => ({
    cores: Math.ceil(cpus / threads) * threads,
    fromEpochMs: 0,
    untilEpochMs,
  })
  const single = jobs.filter(({ nodes }) => nodes.length === 1)
  const wide = jobs.filter((job) => job.nodes.length > 1 && !isCovered(job))
  const uses = single.filter((job) => !isCovered(job)).map((job) => use(job.cpus, job.untilEpochMs))
  if (wide.length === 0) return uses
  const rest = single.reduce((left, { cpus }) => left - cpus, row.coresAllocated)
  // The CPUs of a suspended job are not counted as allocated.
  return [
    ...uses,
    use(rest > 0 ? rest : row.cores, Math.max(...wide.map((job) => job.untilEpochMs))),
  ]
}

function reservationUses(row: NodeRow, one: SlurmReservation, threads: number): ListedUse[] {
  const coreIds = one.coreIds
    .get(row.node)
    ?.flatMap((core) => Array.from({ length: threads }, (_, thread) => core * threads + thread))
  const size = coreIds
    ? { cores: coreIds.length, coreIds }
    : { cores: Math.min(row.cores, Math.max(1, one.cpus - one.nodes.length + 1)) }
  return one.periods.map((period) => ({ ...period, ...size, reservation: one.name }))
}

function parseJob(line: string): SlurmJob {
  const [list = '', cpus = '', end = '', reservation = ''] = line
    .split('|')
    .map((one) => one.trim())
  const nodes = expandHostlist(list)
  if (!nodes || !/^\d{1,9}$/.test(cpus)) throw unreadable('squeue', line)
  // Slurm does not reserve the second in which a job ends.
  const untilEpochMs = /^\d{1,10}$/.test(end) ? (Number(end) + 1) * 1_000 : neverMs
  return { nodes, cpus: Number(cpus), untilEpochMs, reservation }
}

function parseReservation(line: string, nowEpochMs: number): SlurmReservation {
  const [, name, start, end = '', list = ''] =
    /^ReservationName=(.*?) StartTime=(\d{1,10}) EndTime=(\S+) Duration=\S+ +Nodes=(\S*)/.exec(
      line,
    ) ?? []
  const nodes = list === '(null)' ? [] : expandHostlist(list)
  if (name === undefined || !nodes) throw unreadable('scontrol', line)
  const first = {
    fromEpochMs: Number(start) * 1_000,
    untilEpochMs: /^\d{1,10}$/.test(end) ? Number(end) * 1_000 : neverMs,
  }
  const flags = / Flags=(\S*)/.exec(line)?.[1]?.split(',') ?? []
  const coreIds = [...line.matchAll(/ NodeName=(\S+) CoreIDs=(\S+)/g)].map(
    ([, node = '', ids = '']) => [node, parseIndexes(ids) ?? undefined] as const,
  )
  const cpus = Number(/ TRES=cpu=(\d{1,9})/.exec(line)?.[1] ?? Infinity)
  return {
    name,
    nodes,
    cpus,
    periods: periodsOf(first, flags, nowEpochMs),
    coreIds: new Map(coreIds),
  }
}

/** Slurm lists only the next period of a recurring reservation, and repeats it in local time. */
function periodsOf(first: Period, flags: readonly string[], nowEpochMs: number): Period[] {
  const flag = flags.find((one) => /^(HOURLY|DAILY|WEEKLY|WEEKDAY|WEEKEND)$/.test(one))
  const periods = [first]
  if (flag === undefined) return periods
  const step = flag === 'HOURLY' ? { hours: 1 } : { days: flag === 'WEEKLY' ? 7 : 1 }
  // `Temporal.Now.timeZoneId()` is invalid if TZ is empty.
  const zone = Temporal.Now.zonedDateTimeISO()
  let next = Temporal.Instant.fromEpochMilliseconds(first.fromEpochMs).toZonedDateTimeISO(zone)
  while (next.epochMilliseconds < nowEpochMs + aheadMs) {
    next = next.add(step)
    if (flag === (next.dayOfWeek >= 6 ? 'WEEKDAY' : 'WEEKEND')) continue
    const fromEpochMs = next.epochMilliseconds
    if (periods.length === periodsMax) return [...periods, { fromEpochMs, untilEpochMs: neverMs }]
    periods.push({
      fromEpochMs,
      untilEpochMs: fromEpochMs + first.untilEpochMs - first.fromEpochMs,
    })
  }
  return periods
}
