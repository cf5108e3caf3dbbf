// Tests requests without submitting them [BID-15], and determines what a rejected submission was
// rejected for: its worklife, the size of its array, its own request, or the state of the site.

import { refuse, type Outcome } from '../../../protocol/base/outcome.ts'
import { mebibyte } from '../../../protocol/base/units.ts'
import type { RequestVerdict } from '../../../protocol/machine/model/request-records.ts'
import type { Capacity } from '../capacity.ts'
import {
  SchedulerFailure,
  type Submission,
  type SubmitRefusal,
  type TaskRequest,
  type TestedRequest,
} from '../driver.ts'
import { commandToTest, sharesJobs, submitTranche, type SubmitParts } from './submit-tranche.ts'

type TestParts = Pick<SubmitParts, 'scheduler' | 'session' | 'readCapacity'>

const gpuModelsMax = 4

/** Submits a tranche, without its worklife if necessary. */
export async function submitOrExplain(
  parts: SubmitParts,
  submission: Submission,
  signal: AbortSignal,
): Promise<Outcome<{ readonly localId: string }, SubmitRefusal>> {
  const { config, session } = parts
  const outcome = await submitTranche(parts, submission, signal)
  // A reservation has limits of its own.
  if (submission.startsEpochMs !== undefined) return outcome
  if (outcome.ok) {
    session.knownGood = requestOf(submission)
    return outcome
  }
  const { refusal } = outcome
  if (refusal.reason === 'full' || refusal.isFinal || refusal.isArrayLimit) return outcome
  const isArray = submission.tasks.length > 1
  if (sharesJobs(submission) && config.worklifeSeconds) {
    const withoutWorklife = { ...parts, config: { ...config, worklifeSeconds: 0 } }
    return await submitOrExplain(withoutWorklife, submission, signal)
  }
  if (!parts.scheduler.dialect.test || (refusal.reason !== 'refused' && !isArray)) return outcome
  const request = requestOf(submission)
  const alone = await testOnce(parts, request, signal)
  if (alone.kind === 'accepted' && isArray) return refuse({ ...refusal, isArrayLimit: true })
  if (alone.kind !== 'rejected' || refusal.reason !== 'refused') return outcome
  const control = await testControl(parts, request, signal)
  return control.kind === 'accepted' ? refuse({ ...refusal, reason: 'rejected' }) : outcome
}

/** Tests one task. Its worklife and its array are adapted at submission. */
export async function testRequest(
  parts: TestParts,
  request: TaskRequest,
  signal: AbortSignal,
): Promise<TestedRequest> {
  let commands = 1
  const verdict = await testOnce(parts, request, signal)
  if (verdict.kind !== 'rejected') return { verdict, commands }
  const { resources } = request
  // A shape has no GPU model, and a site may require one.
  const needsModel = resources.gpusPerTask && resources.gpuModel === undefined
  const models = (needsModel && parts.session.capacity?.gpuModels) || []
  if (models.length > gpuModelsMax) return { verdict: { kind: 'unknown' }, commands }
  for (const gpuModel of models) {
    commands++
    const other = await testOnce(
      parts,
      { ...request, resources: { ...resources, gpuModel } },
      signal,
    )
    if (other.kind !== 'rejected') return { verdict: other, commands }
  }
  const control = await testControl(parts, request, signal)
  const isGeneral = control.kind === 'rejected' && control.words === verdict.words
  return { verdict: { ...verdict, ...(isGeneral && { isGeneral }) }, commands: commands + 1 }
}

/** Tests the last request that the scheduler accepted or, before the first, an ordinary one. */
async function testControl(
  parts: TestParts,
  rejected: TaskRequest,
  signal: AbortSignal,
): Promise<RequestVerdict> {
  const { knownGood, capacity } = parts.session
  return await testOnce(parts, knownGood ?? ordinary(rejected, capacity), signal)
}

function ordinary(request: TaskRequest, capacity: Capacity | undefined): TaskRequest {
  const queues = capacity?.queues ?? []
  const longest = Math.max(0, ...queues.map((queue) => queue.walltimeSecondsMax))
  const walltimeSeconds = Math.min(3_600, longest || Infinity)
  const memoryBytesPerTask = Math.min(1_024 * mebibyte, request.resources.memoryBytesPerTask)
  return { ...request, resources: { coresPerTask: 1, memoryBytesPerTask, walltimeSeconds } }
}

async function testOnce(
  { scheduler, session, readCapacity }: TestParts,
  request: TaskRequest,
  signal: AbortSignal,
): Promise<RequestVerdict> {
  const { test } = scheduler.dialect
  if (!test) return { kind: 'unknown' }
  try {
    const seen = session.capacity ?? (await readCapacity())
    const command = commandToTest(scheduler, asSubmission(request), seen)
    if (!command.ok) {
      const { reason, words } = command.refusal
      return reason === 'full' ? { kind: 'unknown' } : { kind: 'rejected', words }
    }
    const verdict = test.read(await scheduler.shell.run(test.command(command.value), signal))
    if (verdict.kind === 'accepted') session.knownGood = request
    return verdict
  } catch (error) {
    if (error instanceof SchedulerFailure) return { kind: 'unknown' }
    throw error
  }
}

function requestOf(submission: Submission): TaskRequest {
  const { resources, queue, chargeAccount, account, guest, owner } = submission
  return {
    resources,
    ...(queue !== undefined && { queue }),
    ...(chargeAccount !== undefined && { chargeAccount }),
    ...(account && { account }),
    ...(guest && { guest }),
    ...(owner && { owner }),
  }
}

function asSubmission(request: TaskRequest): Submission {
  return {
    tag: '0'.repeat(16),
    jobName: 'test',
    tasks: [{ taskIndex: 0, directory: '/' }],
    command: ['true'],
    environment: {},
    ...request,
  }
}
