// Asks the daemon what other sites can start now.
//
// Invariant: the daemon has fewer rights than this process. Its responses are reduced to bounded
// numbers, and none of their text reaches a command or a path [ADMIT-9].

import type { Abortable, ArgsList, JsonRoute } from '../../../protocol/api/route-request.ts'
import { unshape } from '../../../protocol/base/shape.ts'
import { projectPattern } from '../../../protocol/rules/jobs/users/account-map.ts'
import { domainLogin } from '../../../protocol/rules/jobs/users/login-name.ts'
import { jobDefaults } from '../../../protocol/scripts/job-document.ts'
import { clock } from '../../system/clock.ts'
import { isRecord } from '../../system/decoding.ts'
import { Failure } from '../../system/failure.ts'
import { sum } from './gate.ts'
import { readLogin } from './opt-in.ts'
import type { QueuedJob } from './slurm.ts'

export interface Daemon {
  call<R extends JsonRoute>(route: R, ...args: ArgsList<R, Abortable>): Promise<unknown>
}

/** Free cores by site. */
export type FreeCores = ReadonlyMap<string, number>

export interface Market {
  freeCores(): Promise<FreeCores>
  /** As of the last call of `freeCores`. 0 if it is unknown. */
  largestSiteCores(): number
  /** Returns how many such jobs of the user could start now at these sites, up to `count`. */
  slots(user: string, job: QueuedJob, count: number, sites: FreeCores): Promise<number>
  /** Returns whether the job was submitted with gridnode's batch commands. */
  isFollowed(job: QueuedJob): Promise<boolean>
}

const rowsMax = 10_000
const countMax = 2 ** 24

export function openMarket(client: Daemon, stop: AbortSignal): Market {
  const within = (ms: number): AbortSignal => AbortSignal.any([stop, clock.deadline(ms)])
  let largest = 0
  return {
    async freeCores() {
      const offers = await client.call('GET /v1/offers', { query: {}, signal: within(5_000) })
      const sizes = rowsOf(offers).flatMap((row) => (row['own'] ? [] : countOf(row['coresTotal'])))
      largest = Math.max(0, ...sizes)
      return parseOffers(offers)
    },
    largestSiteCores: () => largest,
    async slots(user, job, count, sites) {
      const signal = within(30_000)
      const draft = documentOf(user, job, count)
      const checked = await client.call('POST /v1/preflight', {
        body: { job: unshape(draft) },
        signal,
      })
      const budget = isRecord(checked) && checked['budget']
      if (typeof budget !== 'string' || !/^\d{1,19}$/.test(budget)) throw malformed()
      const body = { job: unshape({ ...draft, budget: BigInt(budget) }) }
      return Math.min(
        count,
        parseSlots(await client.call('POST /v1/quotes', { body, signal }), sites),
      )
    },
    async isFollowed({ arrayId, uid }) {
      // Another user can register a job under this ID.
      const name = (await readLogin(uid))?.name
      const query = {
        numbers: [String(arrayId)],
        ...(name && { user: domainLogin(name)?.short ?? name }),
      }
      const rows = rowsOf(await client.call('GET /v1/batch', { query, signal: within(10_000) }))
      return rows.some((row) => row['native'] !== undefined)
    },
  }
}

/** [ADMIT-2] A site with a queue and with users of its own may be keeping its idle cores for them. */
export function parseOffers(response: unknown): FreeCores {
  const free = new Map<string, number>()
  for (const { site, own, up, frozen, contended, ...row } of rowsOf(response)) {
    const cores = countOf(row['coresFree'])
    const isOpen = countOf(row['expiresInSeconds']) > 0 && countOf(row['coresPerTaskMax']) > 0
    if (typeof site === 'string' && !own && up && !frozen && !contended && isOpen && cores > 0)
      free.set(site, cores)
  }
  return free
}

export function parseSlots(response: unknown, sites: FreeCores): number {
  if (!isRecord(response)) throw malformed()
  if (rowsOf(response['plans']).length === 0) return 0
  return sum(
    rowsOf(response['sites'])
      .filter(({ verdict, reason }) => verdict === 'bid' && reason === undefined)
      .filter(({ site }) => typeof site === 'string' && sites.has(site))
      .map(({ slots, tasksMax = countMax }) => Math.min(countOf(slots), countOf(tasksMax))),
  )
}

function documentOf(user: string, job: QueuedJob, count: number) {
  const { nodes, limitMinutes } = job
  const chunk = {
    nodes,
    cores: Math.ceil(job.cores / nodes),
    memory_mib: Math.ceil(job.memoryMib / nodes) || jobDefaults.memoryMib,
    gpus: Math.ceil(job.gpus / nodes),
  }
  return {
    name: 'overflow',
    user: domainLogin(user)?.short ?? user,
    // Quotes are not signed. The key only selects a rate limit, which is not the user's own.
    key: job.uid.toString(16).padStart(64, '0'),
    nonce: '0'.repeat(32),
    script: '',
    args: [],
    environment: [],
    tasks: count > 1 ? `0-${count - 1}` : '0',
    array: Number(count > 1),
    tasks_at_once: 0,
    cores: nodes * chunk.cores,
    memory_mib: nodes * chunk.memory_mib,
    ...(chunk.gpus > 0 && { gpus: nodes * chunk.gpus }),
    ...(nodes > 1 && { chunks: [chunk] }),
    walltime_seconds: limitMinutes * 60,
    ...(projectPattern.test(job.account) && { project: job.account }),
    inputs: '',
    inputs_bytes: 0,
    outputs: [],
    requirements: '',
    policy: 'soonest',
    budget: jobDefaults.budget,
    place: 'remote',
    sites: [],
    start_within_seconds: jobDefaults.startWithinSeconds,
  }
}

function rowsOf(value: unknown): Record<string, unknown>[] {
  if (!Array.isArray(value) || value.length > rowsMax) throw malformed()
  return value.filter(isRecord)
}

function countOf(value: unknown): number {
  return typeof value === 'number' && value > 0 ? Math.min(Math.floor(value), countMax) : 0
}

function malformed(): Failure {
  return new Failure('malformed', "the daemon's response is malformed")
}
