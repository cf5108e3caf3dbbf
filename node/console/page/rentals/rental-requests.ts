// Searches for rental offers [RENT-5] and submits the selected one [RENT-6].

import type { DraftJob, DraftResponse } from '../../../../protocol/api/drafts.ts'
import type { RentalPlan, RentalQuoteResponse } from '../../../../protocol/api/quotes.ts'
import { call, currentSigner } from '../shared/session.ts'
import type { Dropped } from '../submit/dropped.ts'
import { draftBody, withShell, type DraftText } from '../submit/parsed-draft.ts'
import { submitJob } from '../submit/submit-job.ts'
import type { Progress } from '../submit/upload.ts'
import {
  rentalRequest,
  type FormErrors,
  type RentalForm,
  type RentalRequest,
} from './rental-form.ts'

export interface Offers {
  readonly request: RentalRequest
  readonly text: DraftText
  readonly job: DraftJob
  readonly dropped: Dropped
  readonly quote: RentalQuoteResponse
  /** Warnings about the job, such as ignored directives. */
  readonly notes: readonly string[]
}

/** Errors in the script have the key `script`. @throws Refused */
export async function searchOffers(
  form: RentalForm,
  dropped: Dropped,
): Promise<Offers | { readonly errors: FormErrors }> {
  const checked = rentalRequest(form, currentSigner().at)
  if ('errors' in checked) return checked
  const { request } = checked
  const { options, machines } = request
  const text = { script: withShell(request.script), fileName: 'rental', args: '', options }
  const draft = await call('POST /v1/view/draft', { body: draftBody(text) })
  const fault = draft.faults.map(({ words }) => words).join('; ') || scriptFault(draft, dropped)
  if (fault || !draft.job) return { errors: { ...draft.wrong, ...(fault && { script: fault }) } }
  const job = {
    ...draft.job,
    document: { ...draft.job.document, rerun: 0 },
    wishes: { notify: ['start', 'ending', 'end'], ...draft.job.wishes },
  }
  const { notify: _, notify_to: __, ...wishes } = draft.job.wishes
  const sizeBytes = dropped.files.reduce((sum, { bytes }) => sum + bytes, 0)
  const quote = await call('POST /v1/quotes/rental', {
    body: {
      job: { ...job.document, inputs_bytes: sizeBytes },
      wishes,
      begin_ms: request.earliestEpochMs,
      start_by_ms: request.latestEpochMs,
      machines,
    },
  })
  // The offers show the cost.
  const notes = draft.notes.flatMap(({ code, words }) =>
    code?.startsWith('budget_') ? [] : [words],
  )
  return { request, text, job, dropped, quote, notes }
}

function scriptFault({ job, inputs }: DraftResponse, { files }: Dropped): string {
  if (job && Object.keys(job.moments).length > 0) {
    return 'Remove the start times and deadlines from the script: the form sets the start.'
  }
  const missing = inputs.find(({ path, name = path }) => {
    const top = name.replace(/^\.\/|\/$/g, '')
    return !files.some((file) => file.path === top || file.path.startsWith(`${top}/`))
  })
  return missing ? `The script requires ${missing.path}: add it to the input files.` : ''
}

/** Submits the rental and returns its job id. The sites confirm it afterward. @throws Refused */
export async function book(
  { request, text, job, dropped }: Offers,
  plan: RentalPlan,
  onProgress: Progress,
): Promise<string> {
  const planned = plan.sites.map(({ site, machines }) => ({ site, count: machines }))
  const rental = {
    start_ms: plan.startEpochMs,
    machines: request.machines.length > 0 ? request.machines : planned,
  }
  const draft = { ...job, wishes: { ...job.wishes, budget: plan.atMost, rental } }
  const options = { dropped, form: text, choice: undefined, onProgress, lost: () => {} }
  return (await submitJob(draft, options)).job
}
