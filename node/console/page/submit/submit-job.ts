// Submits a job as `gridnode submit` does: uploads its files, then sends the job and its
// constraints, signed with the browser's key.

import type {
  DraftJob,
  DraftResponse,
  Members,
  TreeResponse,
} from '../../../../protocol/api/drafts.ts'
import type { SubmitResponse } from '../../../../protocol/api/jobs.ts'
import type { PlanRow, QuoteResponse } from '../../../../protocol/api/quotes.ts'
import { signedRequest } from '../jobs/job-requests.ts'
import { randomHex, signedNote } from '../shared/notes.ts'
import { call, currentSigner, Refused } from '../shared/session.ts'
import type { Dropped } from './dropped.ts'
import type { Form } from './form-state.ts'
import { draftBody, type DraftText } from './parsed-draft.ts'
import { sendOnce } from './send-once.ts'
import { withTimestamps } from './timestamps.ts'
import { upload, type Progress } from './upload.ts'

export interface Choice {
  readonly plan: PlanRow
  readonly madeEpochMs: number
}

export async function submitJob(
  draft: DraftJob,
  {
    dropped,
    form,
    choice,
    onProgress,
    lost,
  }: {
    readonly dropped: Dropped
    readonly form: DraftText & Pick<Form, 'rerunOf'>
    readonly choice: Choice | undefined
    readonly onProgress: Progress
    /** Called when the connection is lost during the upload. */
    lost(): void
  },
): Promise<SubmitResponse> {
  const more = { again: form.again, draft: 'data' in draft.document ? draftBody(form) : undefined }
  const inputs = await upload(dropped, more, onProgress, lost)
  return sendSigned(JSON.stringify([draft, inputs, choice]), () =>
    signed(draft, inputs, choice, form.rerunOf),
  )
}

interface Signed {
  readonly id: string
  readonly note: string
  /**
   * Constraints for an `alter` request, which is valid only for minutes and so is signed when it is
   * sent.
   */
  readonly change: Members
  readonly secrets: TreeResponse['secrets']
}

async function signed(
  draft: DraftJob,
  { treeHash, sizeBytes, data, secrets }: TreeResponse,
  choice: Choice | undefined,
  rerunOf: string | undefined,
): Promise<Signed> {
  const { user, key, at } = currentSigner()
  const { document, wishes } = withTimestamps(draft, at)
  const change = { ...(await supportedConstraints(wishes)), ...(choice && changeOf(choice)) }
  const { id, note } = await signedNote(
    'job',
    {
      ...document,
      inputs: treeHash,
      inputs_bytes: sizeBytes,
      ...(data !== undefined && { data }),
      nonce: randomHex(16),
      ...(rerunOf !== undefined && { rerun_of: rerunOf }),
    },
    { user, key },
  )
  return { id: id.slice(0, 12), note, change, secrets }
}

/** Error codes after which the outcome of a request is unknown. */
const unclear = ['timeout', 'internal', 'stopping', 'proxy']

export function isDefiniteError(error: unknown): boolean {
  return error instanceof Refused && !unclear.includes(error.code)
}

const sendSigned = sendOnce<Signed, SubmitResponse>({
  isAnswer: isDefiniteError,
  async send({ id, note, change, secrets }) {
    if (Object.keys(change).length === 0)
      return call('POST /v1/jobs', { body: secrets ? { job: note, secrets } : note })
    const alter = await signedRequest({ verb: 'alter', job: id, change })
    return call('POST /v1/jobs', { body: { job: note, alter, secrets } })
  },
  async letGo({ id }) {
    const exists = await call('GET /v1/jobs/:id', { id }).then(
      () => true,
      (error: unknown) => {
        if (error instanceof Refused && error.code === 'not_found') return false
        throw error
      },
    )
    if (!exists) return
    throw new Refused(
      'conflict',
      `Job ${id}, which you submitted before this change, was created. Submit again to create ` +
        'this job as well.',
    )
  },
})

export interface Quotes {
  readonly response: QuoteResponse
  /** The quote with the opposite setting of `interruptible`. */
  readonly other: QuoteResponse | undefined
}

/** Requests quotes for a draft, and also with the other setting of `interruptible` if that matters. */
export async function quotesFor(
  { job, prices }: DraftResponse,
  sizeBytes: number,
): Promise<Quotes> {
  const response = await quote(job!, sizeBytes)
  if (!prices?.sites.some(({ otherCost }) => otherCost !== undefined))
    return { response, other: undefined }
  const { interruptible, ...regular } = job!.wishes
  const wishes = interruptible === 1 ? regular : { ...regular, interruptible: 1 }
  return { response, other: await quote({ ...job!, wishes }, sizeBytes) }
}

/** Requests quotes for a draft without submitting it. */
function quote(draft: DraftJob, sizeBytes: number): Promise<QuoteResponse> {
  const { document, wishes } = withTimestamps(draft, currentSigner().at)
  const { notify: _, notify_to: __, ...rest } = wishes
  return call('POST /v1/quotes', {
    body: { job: { ...document, inputs_bytes: sizeBytes }, wishes: rest },
  })
}

/**
 * Removes the notification options if the site sends no notifications, because it would reject
 * them.
 */
async function supportedConstraints(constraints: Members): Promise<Members> {
  if (!('notify' in constraints)) return constraints
  const { notify: _, notify_to: __, ...rest } = constraints
  return (await call('GET /v1/info')).tellsOwners ? constraints : rest
}

/** Returns the constraints that select a plan, as `gridnode submit --take` does. */
function changeOf({ plan, madeEpochMs }: Choice): Members {
  // Adds a margin, because a site may briefly have one slot fewer.
  const whole = Math.ceil(((plan.doneEpochMs - madeEpochMs) / 1_000) * 1.05) + 60
  return { sites: plan.sites.map(({ site }) => site), budget: plan.atMost, whole }
}
