// [PROXY-10] Finds where a job must be moved so that its proxy starts, and keeps all other jobs off
// the proxy nodes. The lines of 0.5.0 have one partition, which is up, so they need a reservation.
//
// Invariant: a reservation is created before its predecessors are deleted. In the steady state
// nothing is changed, because each change of a reservation or a partition aborts a backfill cycle.

import { clock } from '../../system/clock.ts'
import { proxyPartitionOf, type OverflowSettings } from '../settings.ts'
import { fieldsOf, type Fields } from '../setup/slurm-conf.ts'
import { liveNodes, livePartitions, outputOf } from '../setup/slurm-programs.ts'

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
  // Slurm reserves cores only on nodes that are up. With whole nodes, pending jobs get a reason for
  // which workflow managers cancel them, so that is the last resort.
  const hasCores = existing.has(ofCores) || (await areNodesUp(settings))
  const name = hasCores ? ofCores : `${reservationPrefix}nodes`
  const known = existing.get(name)
  if (!known) await create(settings, name, hasCores)
  else if (Number(known.get('endtime')) < clock.systemNow() / 1_000 + renewalSeconds) {
    await outputOf(settings, 'scontrol', 'update', `ReservationName=${name}`, 'EndTime=now+365days')
  }
  for (const other of existing.keys()) if (other !== name) await remove(settings, other, name)
  return name
}

async function areNodesUp(settings: OverflowSettings): Promise<boolean> {
  const up = (await liveNodes(settings)).filter(
    ({ state, cpus }) =>
      cpus === settings.cpusPerNode && !/down|drain|fail|inval|unknown|maint|\*/.test(state),
  )
  return settings.nodes.every((node) => up.some(({ name }) => name === node))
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
  const reserve = async (...size: readonly string[]): Promise<void> => {
    await outputOf(settings, 'scontrol', 'create', 'reservation', ...fixed, ...size)
  }
  if (!hasCores) return reserve('Nodes=ALL')
  // Slurm 23.11 replaced the second form with the first.
  await reserve(`Nodes=${nodes.join()}`, `TRESPerNode=cpu=${cpusPerNode}`).catch(() =>
    reserve(`Nodes=${nodes.join()}`, `CoreCnt=${nodes.map(() => cpusPerNode).join()}`),
  )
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
