// [PROXY-10] Finds where a job must be moved so that its proxy starts, and keeps all other jobs off
// the proxy nodes. The lines of 0.5.0 have one partition, which is up, so they need a reservation.
//
// Invariant: a reservation is created before its predecessors are deleted. In the steady state
// nothing is changed, because each change of a reservation or a partition aborts a backfill cycle.

import { clock } from '../../system/clock.ts'
import { proxyPartitionOf, type OverflowSettings } from '../settings.ts'
import { fieldsOf, type Fields } from '../setup/slurm-conf.ts'
import {
  liveNodes,
  livePartitions,
  outputOf,
  slurmRelease,
  upProxyNodes,
} from '../setup/slurm-programs.ts'

export interface Route {
  readonly partition: string
  readonly reservation?: string
}

/** All reservations of the service, and those of 0.5.0, start with this. */
export const reservationPrefix = 'gridnode-overflow-'

/** Slurm's `infinite` is one year. */
const renewalSeconds = 330 * 86_400

export async function maintainRoute(settings: OverflowSettings): Promise<Route> {
  const { partition } = settings
  const partitions = await livePartitions(settings)
  const stateOf = (name: string) =>
    partitions.find((one) => one.get('partitionname') === name)?.get('state')
  if (stateOf(partition) && !stateOf(proxyPartitionOf(settings))) {
    return { partition, reservation: await keepReservation(settings) }
  }
  // Administrators often set all partitions up after maintenance.
  if (['UP', 'DRAIN'].includes(stateOf(partition) ?? '')) {
    const state = stateOf(partition) === 'UP' ? 'DOWN' : 'INACTIVE'
    await outputOf(settings, 'scontrol', 'update', `PartitionName=${partition}`, `State=${state}`)
  }
  await removeReservations(settings)
  return { partition: proxyPartitionOf(settings) }
}

/** Jobs that use the reservations continue without them. */
export async function removeReservations(settings: OverflowSettings): Promise<void> {
  for (const name of (await readReservations(settings)).keys()) await remove(settings, name)
}

async function keepReservation(settings: OverflowSettings): Promise<string> {
  const existing = await readReservations(settings)
  // Slurm cannot resize a reservation of cores, so the name has the size.
  const ofCores = `${reservationPrefix}${settings.nodes.length}x${settings.cpusPerNode}`
  // With whole nodes, pending jobs get a reason for which workflow managers cancel them.
  const hasCores = existing.has(ofCores) || (await canReserveCores(settings))
  const name = hasCores ? ofCores : `${reservationPrefix}nodes`
  const known = existing.get(name)
  if (!known) await create(settings, name, hasCores)
  else if (Number(known.get('endtime')) < clock.systemNow() / 1_000 + renewalSeconds) {
    await outputOf(settings, 'scontrol', 'update', `ReservationName=${name}`, 'EndTime=now+365days')
  }
  for (const other of existing.keys()) if (other !== name) await remove(settings, other, name)
  return name
}

/** Slurm reserves cores only on nodes that are up, and 26.05 only those that are idle. */
async function canReserveCores(settings: OverflowSettings): Promise<boolean> {
  const ignoresJobs = (await slurmRelease(settings)) <= 2411
  const usable = upProxyNodes(settings, await liveNodes(settings)).filter(
    ({ state, cpus }) =>
      cpus === settings.cpusPerNode && (ignoresJobs || !/mix|alloc|comp/.test(state)),
  )
  return usable.length === settings.nodes.length
}

async function create(settings: OverflowSettings, name: string, hasCores: boolean): Promise<void> {
  const { partition, nodes, cpusPerNode } = settings
  const fixed = [
    `ReservationName=${name}`,
    `PartitionName=${partition}`,
    'StartTime=now',
    'Duration=infinite',
    // This admits all other users. A proxy refuses a job that the service has not moved.
    'Users=-root',
    'Flags=OVERLAP,IGNORE_JOBS',
  ]
  const cores =
    (await slurmRelease(settings)) >= 2311
      ? `TRESPerNode=cpu=${cpusPerNode}`
      : `CoreCnt=${nodes.map(() => cpusPerNode).join()}`
  const size = hasCores ? [`Nodes=${nodes.join()}`, cores] : ['Nodes=ALL']
  await outputOf(settings, 'scontrol', 'create', 'reservation', ...fixed, ...size)
}

/** Slurm deletes no reservation that a job uses, and it would keep other proxies from starting. */
async function remove(settings: OverflowSettings, name: string, successor = ''): Promise<void> {
  const filter = ['--all', '--array', '--states=PD,R', `--reservation=${name}`]
  const jobs = await outputOf(settings, 'squeue', '--noheader', '--format=%i', ...filter)
  for (const job of jobs.match(/\S+/g) ?? []) {
    await outputOf(settings, 'scontrol', 'update', `JobId=${job}`, `ReservationName=${successor}`)
  }
  await outputOf(settings, 'scontrol', 'delete', `ReservationName=${name}`)
}

async function readReservations(settings: OverflowSettings): Promise<Map<string, Fields>> {
  const printed = await outputOf(settings, 'scontrol', '--all', '--oneliner', 'show', 'reservation')
  return new Map(
    printed
      .split('\n')
      .filter((line) => line.startsWith(`ReservationName=${reservationPrefix}`))
      .map(fieldsOf)
      .map((fields) => [fields.get('reservationname')!, fields]),
  )
}
