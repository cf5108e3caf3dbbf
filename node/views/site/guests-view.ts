// Lists the jobs that this site hosts, and resolves an id to one of its guest jobs.

import type {
  GuestRow,
  GuestsResponse,
  HostedJobRow,
  HostedJobsResponse,
} from '../../../protocol/api/guests.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import type { Tables } from '../../../protocol/base/tables.ts'
import { rentedTime } from '../../../protocol/machine/host/rentals/bookings.ts'
import type { HostPhase, HostTranche } from '../../../protocol/machine/model/host-records.ts'
import { refused, type ApiRefusal } from '../../http/refusal.ts'
import { get, viewOf } from '../../loop/tables.ts'

const localIdsMax = 100
const hostedJobsMax = 1_000
const finishedPhases: ReadonlySet<HostPhase> = new Set(['settling', 'claimed', 'settled'])

/** The part of a job that is at this site under one contract. */
export interface Guest {
  readonly row: GuestRow
  readonly tranches: readonly HostTranche[]
}

/** Omits the jobs whose home is `own`. */
function guestsHere(tables: Tables, own?: SiteName): Guest[] {
  const open = [...viewOf(tables).entries('hostTranches')]
    .map(([, tranche]) => tranche)
    .filter(({ home, phase, open }) => home !== own && open > 0 && !finishedPhases.has(phase))
  return [...Map.groupBy(open, ({ contract }) => contract)]
    .flatMap(([, tranches]) => guestOf(tables, tranches) ?? [])
    .sort((a, b) => a.row.sinceEpochMs - b.row.sinceEpochMs)
}

/** Returns undefined until the home has sent the job document. */
function guestOf(tables: Tables, tranches: readonly HostTranche[]): Guest | undefined {
  const [first] = tranches
  const contract = first && get(tables, 'hostContracts', first.contract)
  const known = first && get(tables, 'hostJobs', first.contract)
  if (!contract || !known) return undefined
  const { document, job } = known
  const { project = '' } = document
  const held = tranches.reduce((sum, { hold }) => {
    const record = hold === '' ? undefined : get(tables, 'ledgerHolds', hold)
    return record ? sum + record.amount - record.accepted : sum
  }, 0n)
  const rented = rentedTime({ view: viewOf(tables) }, first)
  const copies = tranches.filter(({ gate }) => gate === 'closed').length
  const row: GuestRow = {
    home: contract.home,
    owner: document.user,
    ...(project !== '' && { project }),
    job,
    name: document.name,
    running: contract.running,
    waiting: Math.max(0, contract.outstanding - contract.running),
    ...(copies > 0 && { copies }),
    cores: contract.running * contract.cores,
    sinceEpochMs: Math.min(...tranches.map(({ takenEpochMs }) => takenEpochMs)),
    ...(rented && { rental: { ...rented, cores: contract.outstanding * contract.cores } }),
    localIds: tranches.flatMap(localIdOf).slice(0, localIdsMax),
    ...(contract.account && { account: contract.account.name }),
    held: String(held),
  }
  return { row, tranches }
}

/** A running tranche stores its scheduler id in `detail`. */
export function localIdOf({ phase, detail }: HostTranche): string[] {
  return phase === 'running' && detail !== '' ? [detail] : []
}

export function guestsResponse(tables: Tables, own: SiteName, limit: number): GuestsResponse {
  const all = guestsHere(tables, own)
  return { guests: all.slice(0, limit).map(({ row }) => row), total: all.length }
}

export function recentLosses(tables: Tables, nowEpochMs: number): Pick<GuestsResponse, 'lost'> {
  const all = get(tables, 'guestLosses', 'own') ?? []
  const lost = all.filter(({ epochMs }) => epochMs > nowEpochMs - 7 * 86_400_000)
  return lost.length > 0 ? { lost } : {}
}

export function hostedJobs(tables: Tables, own: SiteName): HostedJobsResponse {
  const all = guestsHere(tables).map(({ row, tranches }): HostedJobRow => {
    const { contract } = tranches[0]!
    const { cores, memoryMib, gpus = 0 } = get(tables, 'hostContracts', contract)!
    const walltimeSeconds = get(tables, 'hostJobs', contract)!.document.walltime_seconds
    return { ...row, contract, task: { cores, memoryMib, gpus, walltimeSeconds } }
  })
  const guests = all.filter(({ home }) => home !== own)
  const sum = (rows: readonly GuestRow[], field: 'running' | 'waiting' | 'cores'): number =>
    rows.reduce((total, row) => total + row[field], 0)
  return {
    jobs: [...guests, ...all.filter(({ home }) => home === own)].slice(0, hostedJobsMax),
    total: all.length,
    running: sum(all, 'running'),
    waiting: sum(all, 'waiting'),
    cores: sum(all, 'cores'),
    guestCores: sum(guests, 'cores'),
  }
}

/**
 * Finds a guest job by its scheduler id, by the name `gn-…` that the scheduler shows, or by a
 * prefix of its job id.
 */
export function guestNamed(tables: Tables, own: SiteName, id: string): Outcome<Guest, ApiRefusal> {
  const all = guestsHere(tables, own)
  const tag = id.replace(/^gn-/, '')
  const exact = all.filter(
    ({ row, tranches }) =>
      row.job === id || row.localIds.includes(id) || tranches.some((one) => one.id === tag),
  )
  const found =
    exact.length > 0 ? exact : all.filter(({ row }) => id.length >= 4 && row.job.startsWith(id))
  const jobs = new Set(found.map(({ row }) => `${row.job} of ${row.home}`))
  if (jobs.size > 1) {
    const named = [...jobs].slice(0, 5).join(', ')
    return refused('ambiguous', `${id} is ambiguous: it matches ${named}; specify the complete id`)
  }
  const [first] = found
  if (!first) {
    return refused('not_found', `guest job ${id} not found; run 'gridnode admin guests'`)
  }
  return ok({ ...first, tranches: found.flatMap(({ tranches }) => tranches) })
}
