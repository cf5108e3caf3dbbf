// Asks the daemon for the free cores of other sites, and for the jobs of the batch commands.
//
// Invariant: the daemon has fewer rights than this process. Its responses are reduced to bounded
// numbers, and none of their text reaches a command or a path [ADMIT-9].

import type { ClusterRun } from '../../../protocol/api/gain.ts'
import type { Abortable, ArgsList, JsonRoute } from '../../../protocol/api/route-request.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import { domainLogin } from '../../../protocol/rules/jobs/users/login-name.ts'
import { clock } from '../../system/clock.ts'
import { isRecord } from '../../system/decoding.ts'
import { Failure } from '../../system/failure.ts'
import { readLogin } from './opt-in.ts'
import type { QueuedJob } from './slurm.ts'

export interface Daemon {
  call<R extends JsonRoute>(route: R, ...args: ArgsList<R, Abortable>): Promise<unknown>
}

export type UnnamedRun = Omit<ClusterRun, 'user'> & { readonly uid: number }

export interface Market {
  /** Only `gridnode overflow status` uses these. */
  freeCores(): Promise<number>
  /** Returns `unknown` unless the job was submitted with gridnode's batch commands. */
  nativeState(job: QueuedJob): Promise<'unknown' | 'stays' | 'may_leave'>
  /** [STAY-3] Returns the revision of the daemon's settings. */
  reportStays(staying: readonly { job: QueuedJob; cause: StayCause }[]): Promise<number>
  /** [GAIN-3] */
  reportRuns(runs: readonly UnnamedRun[], proxies: number): Promise<void>
}

const rowsMax = 10_000
const countMax = 2 ** 24

export function openMarket(client: Daemon, stop: AbortSignal): Market {
  const within = (ms: number): AbortSignal => AbortSignal.any([stop, clock.deadline(ms)])
  const names = new Map<number, string>()
  async function userOf(uid: number): Promise<string | undefined> {
    const name = names.get(uid) ?? (await readLogin(uid))?.name
    if (name) names.set(uid, name)
    return name && (domainLogin(name)?.short ?? name)
  }
  return {
    async reportStays(staying) {
      const jobs = []
      for (const [uid, own] of Map.groupBy(staying, ({ job }) => job.uid)) {
        const user = (await userOf(uid)) ?? String(uid)
        for (const { job, cause } of own)
          jobs.push({
            id: job.arrayId,
            user,
            tasks: job.tasks.split(',').length,
            cores: job.cores,
            cause,
          })
      }
      const response = await client.call('PUT /v1/native-jobs/stays', {
        body: { jobs },
        signal: within(10_000),
      })
      const revision = isRecord(response) && response['revision']
      if (!Number.isSafeInteger(revision)) throw malformed()
      return Number(revision)
    },
    async reportRuns(unnamed, proxies) {
      const runs = []
      for (const [uid, own] of Map.groupBy(unnamed, (run) => run.uid)) {
        const user = (await userOf(uid)) ?? String(uid)
        for (const { uid: _, ...run } of own) runs.push({ ...run, user })
      }
      await client.call('PUT /v1/native-jobs/runs', {
        body: { runs, proxies },
        signal: within(10_000),
      })
    },
    freeCores: async () =>
      parseOffers(await client.call('GET /v1/offers', { query: {}, signal: within(5_000) })),
    async nativeState({ arrayId, uid }) {
      // Another user can register a job under this ID.
      const user = await userOf(uid)
      const query = { numbers: [String(arrayId)], ...(user && { user }) }
      const rows = rowsOf(await client.call('GET /v1/batch', { query, signal: within(10_000) }))
      const native = rows.map((row) => row['native']).find(isRecord)
      return !native ? 'unknown' : native['staysBecause'] === undefined ? 'may_leave' : 'stays'
    },
  }
}

/** Returns the free cores of the other site that has the most. */
export function parseOffers(response: unknown): number {
  const open = rowsOf(response).filter(
    ({ own, up, frozen, ...row }) =>
      !own &&
      up &&
      !frozen &&
      countOf(row['expiresInSeconds']) > 0 &&
      countOf(row['coresPerTaskMax']) > 0,
  )
  return Math.max(0, ...open.map((row) => countOf(row['coresFree'])))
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
