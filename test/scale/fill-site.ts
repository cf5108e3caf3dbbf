// Adds many jobs to a daemon that runs in this process, through its event loop.

import { endpoints } from '../../node/api/endpoints/table.ts'
import type { Services } from '../../node/api/services.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { JobId } from '../../protocol/base/ids.ts'
import { readJob, signJob, type JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Identity } from '../e2e/remote/callers.ts'
import { call, type Via } from '../node/api/revoked-callers.ts'
import { randomBytes } from '../seed.ts'
import { jobWith } from '../sim/actors/users.ts'
import { must } from '../sim/site/identity.ts'

const { document } = jobWith({ inputs: '', inputs_bytes: 0, start_within_seconds: 7 * 86_400 })

/** Returns what the daemon passes to the handlers of its routes. */
export async function servicesOf(admin: Via): Promise<Services> {
  let node!: Services
  const info = endpoints.find(({ path }) => path === '/v1/info')!
  const real = { ...info }
  info.handle = (services, ...args) => real.handle((node = services), ...args)
  await call(admin, 'GET /v1/info').finally(() => Object.assign(info, real))
  return node
}

/** Submits a job. A job that is to be finished is cancelled immediately. */
export function addJob(
  { loop }: Services,
  { user, key, signer }: Identity,
  state: string,
  more: Partial<JobDocument> = {},
): JobId {
  const nonce = toHex(randomBytes(16))
  const job = must(readJob(signJob({ ...document, user, key, nonce, ...more }, signer).note))
  loop.push({ kind: 'jobSubmitted', request: '', job })
  if (state === 'finished') loop.push({ kind: 'cancelRequested', request: '', job: job.id })
  return job.id
}
