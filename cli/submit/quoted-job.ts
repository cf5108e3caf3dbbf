// Builds the parts of a job that determine its price from a command line. Sources are pinned. Local
// input files are read only if they are large enough to affect placement.

import { toHex } from '../../protocol/base/crypto.ts'
import { piecesOf, unknownPieces } from '../../protocol/rules/market/locality/pieces.ts'
import type { OptionLayers } from '../../protocol/scripts/option-layers.ts'
import type { Context } from '../base/command.ts'
import { liveLine } from '../base/progress.ts'
import { openUser } from '../base/user-key.ts'
import { constraintsOf } from './constraints.ts'
import { findInputTree, measureInputTree } from './data/input-tree.ts'
import { resolveWorkInputs, type JobInputs } from './data/job-inputs.ts'
import { totalBytes } from './inputs.ts'
import { jobDocument } from './job-request.ts'
import { checkExpressions, mergedOptions, readWorkOrFail, type Work } from './job-script.ts'
import { printNote } from './notes.ts'
import { quotedTimes } from './plan-selection.ts'
import { sendLayers } from './plan/send-layers.ts'
import { type SubmitPlanner, withShare, type SubmitShare } from './plan/submit-share.ts'
import { preflight, printNotes } from './preflight.ts'
import type { QuotedJob } from './quote-text.ts'
import { carriedScript } from './script-text.ts'
import { beginEpochMs } from './start-conditions.ts'

/** Hashing more would make a quote slow, so no site is assumed to have such inputs. */
const hashedBytesMax = 4 * 2 ** 30

export interface PreviewedJob {
  readonly work: Work
  readonly layers: OptionLayers
  readonly inputs: JobInputs
  readonly planned: SubmitShare
}

/** @throws the same errors as `submit` */
export async function previewedJob(context: Context, plan: SubmitPlanner): Promise<PreviewedJob> {
  const work = await readWorkOrFail(context)
  const layers = await mergedOptions(context, work.directives)
  await checkExpressions(layers.merged)
  const inputs = await resolveWorkInputs(context, work, layers)
  return { work, layers, inputs, planned: await plan(context, work, inputs) }
}

export async function quotedJob(
  context: Context,
  { work, inputs, planned }: PreviewedJob,
): Promise<QuotedJob> {
  const { terminal } = context
  const { data, ...measured } = await measureInputTree(inputs)
  const { options: merged, roots, archives, unpackedBytes } = await sendLayers(context, planned)
  const sizeBytes =
    measured.sizeBytes + planned.draft.selection.bytes + totalBytes(archives) + unpackedBytes

  const user = openUser(terminal)
  const draft = jobDocument({
    options: merged,
    fallbackName: work.fallbackName,
    script: carriedScript({ text: work.script, isUtf8: work.isUtf8 }),
    args: work.args,
    inputs: { treeHash: '', sizeBytes },
    data,
    user: { name: user.name, publicKeyHex: toHex(user.signer.key.publicKey) },
    nonce: '00'.repeat(16),
    env: terminal.env,
    dialect: work.directives.dialect,
    beginEpochMs: beginEpochMs(merged.begin, terminal.nowEpochMs()),
    seenAt: planned.seenAt,
    roots,
  })
  const isIdentified = unknownPieces(draft) !== undefined && sizeBytes <= hashedBytesMax
  const line = liveLine(terminal)
  const given = isIdentified ? await (await findInputTree(context, inputs)).read(line) : undefined
  const tree = given && (await withShare(context, planned, given)).snapshot
  inputs.data?.localImage?.close()
  const pieces = tree && piecesOf({ ...tree, dataList: inputs.data?.list, owner: draft.key })
  const constraints = constraintsOf(merged, terminal.nowEpochMs()) ?? {}
  const { document, notes } = await preflight(context, draft, merged)
  if (merged.dependencies || merged.hold === true) {
    await printNote(
      terminal,
      'note: the job has dependencies or a job hold, so its start time is unknown; times and ' +
        'prices assume that it can start immediately',
    )
  }
  // The plans already show the cost.
  await printNotes(
    context,
    notes.filter(({ code }) => code !== 'budget_raised'),
  )
  return { document, constraints, times: quotedTimes(merged), pieces }
}
