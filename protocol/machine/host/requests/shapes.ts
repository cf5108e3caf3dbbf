// Derives the request that the scheduler would receive from a call for bids or from a tranche. Both
// yield the same shape for the same job.

import { sha256Hex } from '../../../base/crypto.ts'
import { needsOf } from '../../../rules/jobs/needs.ts'
import { schedulerAccountFor } from '../../../rules/jobs/users/billing-rules.ts'
import type { Announcement } from '../../../rules/market/announce.ts'
import type { HostContract, HostTranche } from '../../model/host-records.ts'
import type { RequestShape } from '../../model/request-records.ts'
import type { Turn } from '../../model/turn.ts'

type Called = Pick<
  Announcement,
  'home' | 'cores' | 'memory_mib' | 'walltime_seconds' | 'needs' | 'owner'
>

/** Returns undefined if the scheduler account depends on an owner whom the call does not name. */
export function shapeOf(
  { self }: Turn,
  { home, cores, memory_mib, walltime_seconds, needs, owner }: Called,
  { queue, account }: { readonly [Key in 'queue' | 'account']: HostContract[Key] },
): RequestShape | undefined {
  const rules = self.billing?.schedulerAccounts ?? []
  const first = rules.find((rule) => rule.home === '*' || rule.home === home)
  const needsOwner =
    first && (first.user !== '*' || first.project !== '*' || first.account.includes('{project}'))
  if (needsOwner && !owner) return undefined
  const chargeAccount = schedulerAccountFor(rules, { home, user: '', project: '', ...owner })
  return {
    cores,
    memoryMib: memory_mib,
    walltimeSeconds: walltime_seconds,
    gpus: needs?.gpus ?? 0,
    licences: needs?.licences ?? [],
    ...(needs?.chunks && { chunks: needs.chunks }),
    isGuest: home !== self.site,
    ...(queue !== undefined && { queue }),
    ...(account && { account: { name: account.name, user: account.owner.user } }),
    ...(chargeAccount !== undefined && { chargeAccount }),
  }
}

export function keyOf({ chunks = [], licences, ...plain }: RequestShape): string {
  const sizes = chunks.map(({ nodes, cores, memory_mib, gpus }) => [nodes, cores, memory_mib, gpus])
  const counts = licences.map(({ name, count }) => [name, count])
  return sha256Hex(JSON.stringify([plain, sizes, counts])).slice(0, 32)
}

/** [BID-16] Shapes whose sizes round up to the same powers of two share an estimate. */
export function sizeClassOf(shape: RequestShape): string {
  const exponent = (size: number): number => (2 * size - 1).toString(2).length
  const sizes = {
    cores: exponent(shape.cores),
    memoryMib: exponent(shape.memoryMib),
    walltimeSeconds: exponent(shape.walltimeSeconds),
  }
  return `class/${keyOf({ ...shape, ...sizes })}`
}

export interface SubmittedRequest {
  readonly shape: RequestShape
  /** Also covers what a call omits: the GPU model, node features and the number of processes. */
  readonly digest: string
}

export function requestOf(turn: Turn, tranche: HostTranche): SubmittedRequest | undefined {
  const contract = turn.view.get('hostContracts', tranche.contract)
  const job = turn.view.get('hostJobs', tranche.contract)?.document
  if (!contract || !job) return undefined
  const needs = needsOf(job)
  const called = {
    home: tranche.home,
    cores: contract.cores,
    memory_mib: contract.memoryMib,
    walltime_seconds: contract.walltimeSeconds,
    owner: { user: job.user, project: job.project ?? '' },
    ...(needs && { needs }),
  }
  // The owner is named, so the shape is known.
  const shape = shapeOf(turn, called, { queue: contract.queue, account: contract.account })!
  const processes = job.environment.filter(({ name }) => /^SLURM_(NTASKS$|CPUS_PER_)/.test(name))
  const rest = [keyOf(shape), job.requirements, job.platform, processes.map(({ value }) => value)]
  return { shape, digest: sha256Hex(JSON.stringify(rest)).slice(0, 32) }
}
