// Cancels a job of this site on a cancel request signed by its owner.

import type { JobDetail } from '../../protocol/api/jobs.ts'
import { fromHex } from '../../protocol/base/crypto.ts'
import { parseSealed, verifySealed } from '../../protocol/base/envelope.ts'
import { limits } from '../../protocol/base/limits.ts'
import { ok } from '../../protocol/base/outcome.ts'
import { integer, jobId, literal, record, shaped } from '../../protocol/base/shape.ts'
import { shownJob } from '../../protocol/machine/home/archive/job-numbers.ts'
import { keysOf, mayControl } from '../../protocol/machine/home/users/users.ts'
import type { Job } from '../../protocol/machine/model/home-records.ts'
import { userSignerName } from '../../protocol/rules/jobs/job.ts'
import type { Viewer } from '../http/caller.ts'
import { refused, type ApiRefused, type Reply } from '../http/refusal.ts'
import { refusalOf } from '../loop/refusals.ts'
import { get, viewOf } from '../loop/tables.ts'
import { clock } from '../system/clock.ts'
import { jobDetail } from '../views/jobs/job-view.ts'
import type { Services } from './services.ts'

const requestShape = record({
  verb: literal('cancel'),
  job: jobId(),
  at: integer({ min: 0, max: Number.MAX_SAFE_INTEGER }),
})
const requestAgeMsMax = 10 * 60_000

/** If there is a viewer, only its own signature counts [GATE-3]. */
export async function cancelJob(
  node: Services,
  job: Job,
  note: string,
  viewer: Viewer | undefined,
): Reply<JobDetail> {
  const refusal = verifyOwnerRequest(node, job, note, viewer)
  if (refusal) return refusal
  const response = await node.watchers.request(node.loop, { kind: 'cancelRequested', job: job.id })
  if (response.kind !== 'done') return refusalOf(response)
  return ok(jobDetail(node.tables, get(node.tables, 'jobs', job.id) ?? job))
}

/** Verifies that the job's owner signed the request recently. Returns the refusal, if any. */
function verifyOwnerRequest(
  node: Services,
  job: Job,
  note: string,
  viewer: Viewer | undefined,
): ApiRefused | undefined {
  const sealed = parseSealed(note, { bytesMax: limits.statementBytes })
  if (!sealed.ok) return refused('malformed', `not a signed request: ${sealed.refusal.detail}`)
  const request = shaped(requestShape, sealed.value.body)
  if (!request.ok || sealed.value.kind !== 'request') {
    return refused('malformed', request.ok ? 'not a request' : request.refusal.detail)
  }
  const { document } = get(node.tables, 'jobNotes', job.id)!
  const verifier = { name: userSignerName(document.user), publicKey: fromHex(document.key)! }
  if (
    request.value.job === job.id &&
    sealed.value.signerName !== verifier.name &&
    verifySealed(sealed.value, { ...verifier, name: sealed.value.signerName })
  ) {
    const hint = `repeat the command with GRIDNODE_USER=${document.user}`
    return refused('not_owner', `job ${shownJob(job)} was submitted as ${document.user}; ${hint}`)
  }
  // [NAME-4] Any valid key of the job's owner is accepted.
  const view = viewOf(node.tables)
  const user = view.get('keys', document.key)?.user ?? document.user
  const isOwners = [document.key, ...keysOf(view, user).map(([key]) => key)].some(
    (key) =>
      (!viewer || key === viewer.key) &&
      mayControl(view, key, document.key) &&
      fromHex(key)?.length === 32 &&
      verifySealed(sealed.value, { ...verifier, publicKey: fromHex(key)! }),
  )
  if (request.value.job !== job.id || !isOwners) {
    return refused(
      'not_owner',
      `job ${shownJob(job)} belongs to ${document.user}, whose key did not sign this request`,
    )
  }
  const isOld = Math.abs(clock.systemNow() - request.value.at) > requestAgeMsMax
  return isOld ? refused('conflict', 'the request has expired; try again') : undefined
}
