// [ADMIT-1] Limits how many proxies Slurm starts, by reserving the other cores of the proxy nodes.
//
// Invariant: Slurm cannot resize a core reservation, so its successor is created before it is
// deleted. A node is never without one.

import { clock } from '../../system/clock.ts'
import type { OverflowSettings } from '../settings.ts'
import {
  parseNodes,
  parseReservations,
  reservationPrefix,
  scontrol,
  type ProxyNode,
  type QueuedJob,
  type Reservation,
} from './slurm.ts'

export interface Demand {
  /** The free cores of each site that can take jobs. */
  readonly freeCores: readonly number[]
  /** The cores of the proxies whose jobs the offers already account for. */
  readonly settledCores: number
  /** How many more proxies may run. */
  readonly proxiesLeft: number
  /** The sizes of the jobs that wait for a proxy, in Slurm's order. */
  readonly waiting: readonly Pick<QueuedJob, 'cores' | 'nodes'>[]
}

export const reattachReservation = `${reservationPrefix}reattach`

/** Slurm's `infinite` is one year. */
const renewalSeconds = 330 * 86_400

/** [ADMIT-2] Returns the number of idle cores that each node leaves open. */
export function openCoresOf(nodes: readonly ProxyNode[], demand: Demand): number[] {
  const { freeCores, settledCores, proxiesLeft, waiting } = demand
  const claimed = Math.max(0, sum(nodes.map((node) => node.coresAllocated)) - settledCores)
  // A job runs at one site.
  const free = Math.min(sum(freeCores) - claimed, Math.max(0, ...freeCores))
  const spareOf = (node: ProxyNode): number => Math.floor(node.cores / 2) - node.coresAllocated
  const usable = nodes.filter((node) => node.isUp && spareOf(node) > 0)
  if (free <= 0 || proxiesLeft <= 0) return nodes.map(() => 0)
  const next = waiting.find((job) => job.cores <= free && job.nodes <= usable.length)
  const width = next?.nodes ?? 1
  const open = Math.min(free, Math.max(proxiesLeft, next?.cores ?? 0))
  const shortfallOf = (node: ProxyNode): number => Math.max(0, open - spareOf(node))
  const chosen = usable.toSorted((a, b) => shortfallOf(a) - shortfallOf(b)).slice(0, width)
  return nodes.map((node) => {
    const at = chosen.indexOf(node)
    return at < 0 ? 0 : Math.min(spareOf(node), Math.ceil((open - at) / width))
  })
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}

export async function readNodes(settings: OverflowSettings): Promise<ProxyNode[]> {
  return parseNodes(await scontrol(settings, 'show', 'node', settings.nodes.join()))
}

async function readReservations(settings: OverflowSettings): Promise<Reservation[]> {
  return parseReservations(await scontrol(settings, 'show', 'reservation'))
}

export async function setGate(
  settings: OverflowSettings,
  nodes: readonly ProxyNode[],
  openCores: readonly number[],
): Promise<void> {
  const all = (await readReservations(settings)).filter(({ name }) => name !== reattachReservation)
  const changes = nodes.map((node, at) => ({ node, open: openCores[at] ?? 0 }))
  const errors: unknown[] = []
  for (const { node, open } of changes.toSorted((a, b) => a.open - b.open)) {
    const own = all.filter((one) => one.nodes === node.name)
    await setNode(settings, node, open, own).catch((error: unknown) => errors.push(error))
  }
  if (errors.length > 0) throw errors[0]
}

async function setNode(
  settings: OverflowSettings,
  node: ProxyNode,
  open: number,
  existing: readonly Reservation[],
): Promise<void> {
  // A closed node also reserves its allocated cores, so that no job follows a proxy that ends.
  const cores = open === 0 ? node.cores : node.cores - node.coresAllocated - open
  const kept = existing.find(
    (one) =>
      one.cores >= cores &&
      // Every change is a row in Slurm's database, so small gains are ignored.
      one.cores - cores <= open / 16 &&
      !(one.isWholeNode && node.isUp) &&
      one.ends > clock.systemNow() / 1_000 + renewalSeconds,
  )
  if (!kept) {
    const name = `${reservationPrefix}${node.name}-${clock.systemNow().toString(36)}`
    const reserve = (...words: string[]) =>
      create(settings, name, 'Users=root', `Nodes=${node.name}`, ...words)
    try {
      await reserve(`CoreCnt=${cores}`, open === 0 ? overJobs : 'Flags=OVERLAP')
    } catch (error) {
      // Slurm reserves single cores only on a node that is up. With a whole node, pending jobs get
      // a reason for which workflow managers cancel them, so this is the last resort.
      if (node.isUp && existing.length > 0) throw error
      await reserve(overJobs)
    }
  }
  for (const one of existing) if (one !== kept) await remove(settings, one)
}

const overJobs = 'Flags=OVERLAP,IGNORE_JOBS'

async function create(
  settings: OverflowSettings,
  name: string,
  ...words: readonly string[]
): Promise<void> {
  const fixed = [`PartitionName=${settings.partition}`, 'StartTime=now', 'Duration=infinite']
  await scontrol(settings, 'create', 'reservation', `ReservationName=${name}`, ...fixed, ...words)
}

async function remove(settings: OverflowSettings, { name }: Reservation): Promise<void> {
  await scontrol(settings, 'delete', `ReservationName=${name}`)
}

/** Lets no further proxy start. Running proxies continue. */
export async function closeGate(settings: OverflowSettings): Promise<void> {
  await setGate(settings, await readNodes(settings), [])
}

export async function removeReservations(settings: OverflowSettings): Promise<void> {
  for (const one of await readReservations(settings)) await remove(settings, one)
}

/** [ADMIT-3] Gives these users the first half of each node, which admission never opens. */
export async function setReattaching(
  settings: OverflowSettings,
  uids: readonly number[],
): Promise<void> {
  const known = (await readReservations(settings)).find(({ name }) => name === reattachReservation)
  if (uids.length === 0) {
    if (known) await remove(settings, known)
  } else if (known) {
    await scontrol(
      settings,
      'update',
      `ReservationName=${known.name}`,
      // Slurm would hold even the finished jobs of a user who is removed.
      `Users+=${uids.join()}`,
      'EndTime=now+365days',
    )
  } else {
    const nodes = (await readNodes(settings)).filter((node) => node.isUp)
    const halves = nodes.map(({ cores }) => Math.floor(cores / 2))
    if (nodes.length === 0) throw new Error('no proxy node is up')
    const reserve = (size: string) =>
      create(
        settings,
        reattachReservation,
        `Users=${uids.join()}`,
        `Nodes=${nodes.map(({ name }) => name).join()}`,
        overJobs,
        size,
      )
    // Slurm 23.11 replaced the second form with the first.
    await reserve(`TRESPerNode=cpu=${halves[0]}`).catch(() => reserve(`CoreCnt=${halves.join()}`))
  }
}
