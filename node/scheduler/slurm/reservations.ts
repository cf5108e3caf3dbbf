// Creates, lists and deletes Slurm reservations with scontrol, which requires an operator.
//
// A reservation of cores holds neither memory nor GPUs, so whole nodes are reserved where those
// matter.

import { matchingGpuModel } from '../../../protocol/rules/jobs/gpu-model.ts'
import { clock } from '../../system/clock.ts'
import type {
  BatchShell,
  ListedNode,
  Reservation,
  ReservationDialect,
  ReservationRefusal,
  ReservationRequest,
} from '../batch/dialect.ts'
import { memoizingShell } from '../batch/query-batching.ts'
import { slurmTime, utc, type RentalTiming } from '../batch/rentals/timing.ts'
import { failed, unreadable } from '../batch/shell.ts'
import { chunksOf, type Chunk } from '../driver.ts'
import { consumablesOf, isExclusive } from './allocation.ts'
import { cpusPerCore, readSlurmCalendar, topologyCommand } from './calendar.ts'
import { parseAllNodeRows, type NodeRow } from './capacity.ts'
import { largestOf, nodesArguments } from './commands.ts'
import { refusalOf } from './output.ts'
import { isProxy, proxiesOf } from './proxies.ts'
import { fieldsOf } from './settings.ts'

/** Maximum number of partitions and node selections that are tried for one reservation. */
const attemptsMax = 16

/** @param partition comma-separated default partitions; Slurm's default partition if undefined */
export function slurmReservations(partition: string | undefined): ReservationDialect {
  return {
    async list(shell, _user, signal) {
      const text = await shell.output(['scontrol', '-o', 'show', 'reservation'], signal)
      const found = parseReservations(text)
      if (!found) throw unreadable('scontrol', text)
      return found
    },
    calendar: (shell, signal) => readSlurmCalendar(shell, partition, signal),
    async reserve(shell, request, signal) {
      const { submission } = request
      let refusal: ReservationRefusal = { message: 'no suitable node is free then', isBusy: true }
      const selections = await selectionsOf(
        memoizingShell(shell),
        request,
        submission.queue ?? partition,
        signal,
      )
      for (const selection of selections.slice(0, attemptsMax)) {
        const argv = ['scontrol', ...createArguments(request), ...selection]
        const result = await shell.run(
          { argv, environment: { ...shell.environment, ...utc } },
          signal,
        )
        if (result.code === 0) return undefined
        const output = result.stderr.replace(/^.*Error creating the reservation: /s, '')
        const message = refusalOf(output)?.words
        if (message === undefined) throw failed('scontrol', result)
        if (/Invalid user id|permission denied/i.test(message))
          return { message, lacksRights: true }
        refusal = { message, ...(/busy|overlap/i.test(message) && { isBusy: true }) }
      }
      return refusal
    },
    async unreserve(shell, { id }, signal) {
      // Slurm does not delete a reservation that an unfinished job requests.
      await shell.run({ argv: ['scancel', `--reservation=${id}`] }, signal)
      const argv = ['scontrol', 'delete', `ReservationName=${id}`]
      const result = await shell.run({ argv }, signal)
      if (result.code === 0 || /reservation is invalid/i.test(result.stderr)) return
      throw failed('scontrol', result)
    },
    grantCommand: (user) => `sacctmgr modify user ${user} set AdminLevel=Operator`,
  }
}

/** Parses `scontrol -o show reservation`. Returns undefined if a line is malformed. */
export function parseReservations(text: string): Reservation[] | undefined {
  const found: Reservation[] = []
  for (const line of text.split('\n')) {
    if (line.trim() === '' || line.startsWith('No reservations')) continue
    const name = /^ReservationName=(\S*)/.exec(line)?.[1]
    if (name === undefined) {
      // A comment may span several lines.
      if (found.length === 0) return undefined
      continue
    }
    const queue = / PartitionName=([^\s(]\S*)/.exec(line)?.[1]
    found.push({ name, id: name, ...(queue !== undefined && { queue }) })
  }
  return found
}

function createArguments({ name, user, timing, submission }: ReservationRequest): string[] {
  const { beginsEpochMs, endsEpochMs } = timing
  const licenses = (submission.resources.licences ?? []).map(
    (one) => `${one.name}:${one.count * submission.tasks.length}`,
  )
  return [
    'create',
    'reservation',
    `ReservationName=${name}`,
    `StartTime=${beginsEpochMs === undefined ? 'now' : slurmTime(beginsEpochMs)}`,
    `EndTime=${slurmTime(endsEpochMs)}`,
    `Users=${user}`,
    // Slurm deletes the reservation after five minutes without a job, even if the daemon is down.
    'Flags=PURGE_COMP',
    ...(licenses.length === 0 ? [] : [`Licenses=${licenses.join(',')}`]),
  ]
}

/** Returns alternative scontrol arguments that select the resources, in order of preference. */
async function selectionsOf(
  shell: BatchShell,
  { submission: { resources, tasks }, timing }: ReservationRequest,
  partitions: string | undefined,
  signal: AbortSignal,
): Promise<string[][]> {
  const text = await shell.output(['sinfo', ...nodesArguments()], signal)
  const all = parseAllNodeRows(text, 'reservations')
  if (!all) throw unreadable('sinfo', text)
  const chunks = chunksOf(resources)
  const size = largestOf(chunks)
  const count = tasks.length * chunks.reduce((sum, { nodes }) => sum + nodes, 0)
  const { byDefault, mixed } = proxiesOf(all)
  const selections: string[][] = []
  for (const name of (partitions ?? byDefault)?.split(',') ?? []) {
    const usable = all.filter((node) => node.partition === name && node.usable && !isProxy(node))
    const fitting = usable.filter((node) => fits(node, size, resources.gpuModel))
    if (fitting.length < count) continue
    const hasProxies = mixed.includes(name)
    const isWhole =
      hasProxies ||
      size.gpusPerNode > 0 ||
      fitting.some(({ cores }) => cores === size.coresPerNode) ||
      (await reservesWholeNodes(shell, name, signal))
    const partition = `PartitionName=${name}`
    if (isWhole) {
      const calendar = await readSlurmCalendar(shell, name, signal)
      selections.push(
        ...wholeNodes(calendar, fitting, { count, timing, hasProxies }).map((one) => [
          partition,
          one,
        ]),
      )
    } else {
      const threads = cpusPerCore(await shell.output(topologyCommand, signal), name)
      const cores = Math.ceil(size.coresPerNode / threads)
      selections.push([partition, `CoreCnt=${count * cores}`, `NodeCnt=${count}`])
    }
  }
  return selections
}

/**
 * Slurm replaces a failed node only if it has selected the node itself. However, it disregards the
 * size of nodes and most later periods of recurring reservations, and may select a proxy node.
 */
function wholeNodes(
  calendar: readonly ListedNode[],
  fitting: readonly NodeRow[],
  {
    count,
    timing,
    hasProxies,
  }: { readonly count: number; readonly hasProxies: boolean; readonly timing: RentalTiming },
): string[] {
  const hasRecurring = calendar.some(({ uses }) => {
    const names = uses.flatMap(({ reservation }) => reservation ?? [])
    return new Set(names).size < names.length
  })
  if (fitting.length === calendar.length && !hasRecurring && !hasProxies)
    return [`NodeCnt=${count}`]
  const { beginsEpochMs = clock.now(), endsEpochMs } = timing
  const busy = new Set(
    calendar
      .filter(({ uses }) =>
        uses.some((use) => use.untilEpochMs > beginsEpochMs && use.fromEpochMs < endsEpochMs),
      )
      .map(({ name }) => name),
  )
  const unused = fitting.filter(({ node }) => !busy.has(node))
  return groupsOf(unused, count).map((group) => `Nodes=${group}`)
}

function fits(node: NodeRow, size: Chunk, gpuModel: string | undefined): boolean {
  return (
    node.coresPerTaskMax >= size.coresPerNode &&
    node.memoryBytes >= size.memoryBytesPerNode &&
    node.gpus >= size.gpusPerNode &&
    (gpuModel === undefined || matchingGpuModel(gpuModel, node.gpuModels) !== undefined)
  )
}

/** Returns disjoint lists of `count` nodes, the least busy first. */
function groupsOf(nodes: readonly NodeRow[], count: number): string[] {
  const names = nodes
    .toSorted((a, b) => a.cores - a.coresFree - (b.cores - b.coresFree))
    .map(({ node }) => node)
  return Array.from({ length: Math.floor(names.length / count) }, (_, at) =>
    names.slice(at * count, (at + 1) * count).join(','),
  )
}

/**
 * Returns whether Slurm counts memory or allocates only whole nodes in any of the partitions.
 *
 * @param partitions comma-separated; Slurm's default partition if undefined
 */
export async function reservesWholeNodes(
  shell: BatchShell,
  partitions: string | undefined,
  signal: AbortSignal,
): Promise<boolean> {
  const config = await shell.run({ argv: ['scontrol', 'show', 'config'] }, signal)
  const argv = ['scontrol', '--all', '-o', 'show', 'partition']
  const listing = await shell.run({ argv }, signal)
  // Whole nodes are safe in any configuration, so a failure need not affect other jobs.
  if (config.code !== 0 || listing.code !== 0) return true
  return needsWholeNodes({ config: config.stdout, listing: listing.stdout }, partitions)
}

/** Evaluates the output of `scontrol show config` and `scontrol -o show partition`. */
export function needsWholeNodes(
  { config, listing }: { readonly config: string; readonly listing: string },
  partitions: string | undefined,
): boolean {
  if (!/^SelectType +=.*cons_/m.test(config)) return true
  return listing
    .split('\n')
    .map(fieldsOf)
    .some((partition) => {
      const name = partition.get('PartitionName') ?? ''
      if (!(partitions?.split(',').includes(name) ?? partition.get('Default') === 'YES'))
        return false
      const isRestricted =
        partition.get('ExclusiveUser') === 'YES' || (partition.get('Exclusive') ?? 'NO') !== 'NO'
      return (
        isExclusive(config, partition) ||
        isRestricted ||
        consumablesOf(config, partition).includes('MEMORY')
      )
    })
}
