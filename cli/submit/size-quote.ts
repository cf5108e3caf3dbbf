// Requests a quote from the sizes of a job's files, so that none is read for a job that will run in place.

import type { QuoteResponse } from '../../protocol/api/quotes.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { quotedPart } from '../../protocol/rules/jobs/job-facts.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { JobRequest } from '../../protocol/scripts/job-document.ts'
import type { Context } from '../base/command.ts'
import { hasCode, staying } from '../base/failure.ts'
import { openUser } from '../base/user-key.ts'
import { constraintsOf } from './constraints.ts'
import { totalBytes } from './inputs.ts'
import { jobDocument } from './job-request.ts'
import { printNote } from './notes.ts'
import { requestQuote } from './plan-selection.ts'
import type { JobShare } from './plan/job-share.ts'
import { sendLayers, type SentLayers } from './plan/send-layers.ts'
import { preflight } from './preflight.ts'
import { openHashes } from './share/file-hashes.ts'

interface SizedJob extends Pick<JobRequest, 'fallbackName' | 'dialect' | 'seenAt'> {
  readonly planned: JobShare
  /** The size of the inputs that are not in the share. */
  readonly otherBytes?: number
  readonly tasks?: JobDocument['tasks']
}

/** Less is read about as fast as the sites respond. */
const unquotedBytesMax = 2 ** 30
/** `ability` is also the reason of a site whose cache is too small. */
const sizeReasons = ['spool', 'ability']
const lastingReasons = ['placement', 'cores', 'memory', 'nodes', 'gpus', 'licences', 'walltime']

/** `quote` is undefined if the user has exceeded the limit on quotes. */
export async function quoteSizes(
  context: Context,
  { planned, otherBytes = 0, tasks, fallbackName, dialect, seenAt }: SizedJob,
  { options, roots, archives, unpackedBytes }: SentLayers,
) {
  const { terminal } = context
  const sizeBytes =
    otherBytes + planned.draft.selection.bytes + unpackedBytes + totalBytes(archives)
  const user = openUser(terminal)
  const draft = jobDocument({
    options,
    fallbackName,
    script: '',
    args: [],
    inputs: { treeHash: '', sizeBytes },
    user: { name: user.name, publicKeyHex: toHex(user.signer.key.publicKey) },
    nonce: '00'.repeat(16),
    env: terminal.env,
    dialect,
    ...(seenAt !== undefined && { seenAt, roots }),
  })
  const checked = (await preflight(context, draft, options)).document
  const document = quotedPart(checked)
  const quote = await requestQuote(context, {
    document: { ...document, ...(tasks && { tasks }) },
    constraints: constraintsOf(options, terminal.nowEpochMs()) ?? {},
    times: '',
  }).catch((error: unknown) => {
    if (!hasCode(error, 'busy')) throw error
  })
  return { document, quote, sizeBytes }
}

/**
 * @param inPlaceAt the home, if the job can run there without sending its files
 * @throws CommandFailure `share_too_large`, `bad_inputs`
 */
export async function requireSiteWithSpace(
  context: Context,
  job: SizedJob,
  inPlaceAt?: string,
): Promise<void> {
  const { planned, otherBytes = 0 } = job
  const { options, draft, share } = planned
  const bytes = otherBytes + draft.selection.bytes + totalBytes(planned.layers)
  if (bytes <= unquotedBytesMax) return
  const layers = await sendLayers(context, planned)
  const hashes = openHashes(share.root, context.terminal)
  let unreadBytes = otherBytes + layers.unpackedBytes
  for (const [path, stats] of draft.selection.files)
    if (!hashes.get(path, stats)) unreadBytes += Number(stats.size)
  // Space may become free until a later start.
  if (unreadBytes <= unquotedBytesMax || options.hold || options.begin) return
  const { quote, sizeBytes } = await quoteSizes(context, job, layers)
  if (!quote || quote.unnamed) return
  const sites = quote.sites.filter(({ site }) => site !== inPlaceAt)
  const small = sites.filter(({ reason = '' }) => sizeReasons.includes(reason))
  const lasting = [
    ...sizeReasons,
    ...lastingReasons,
    ...(options.requirements?.length ? [] : ['requirements']),
  ]
  if (small.length === 0 || !sites.every(({ reason = '' }) => lasting.includes(reason))) return
  const text = `no ${inPlaceAt ? 'other ' : ''}site can take the job with its ${formatBytes(sizeBytes)} of inputs${siteDetails(small)}`
  if (inPlaceAt)
    throw staying('too_large', `${text}; with fewer files it could leave`, 'share_too_large')
  // The job is queued, because space may become free.
  await printNote(context.terminal, `gridnode: warning: ${text}; it will wait for space`)
}

/** Returns the responses of the first sites in parentheses, or '' if there is none. */
export function siteDetails(sites: QuoteResponse['sites']): string {
  const details = sites.slice(0, 3).map(({ site, detail }) => `${site}: ${detail ?? 'busy'}`)
  return details.length === 0 ? '' : ` (${details.join('; ')})`
}
