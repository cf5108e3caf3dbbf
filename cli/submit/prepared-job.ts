// Prepares a job for `submit` and `rent`: reads its inputs, warns about likely mistakes, and creates
// its document.

import { toHex } from '../../protocol/base/crypto.ts'
import { rangesSize } from '../../protocol/base/ranges.ts'
import { unshape } from '../../protocol/base/shape.ts'
import type { JobDocument } from '../../protocol/rules/jobs/job.ts'
import type { Manifest } from '../../protocol/rules/jobs/manifest.ts'
import type { JobChange } from '../../protocol/rules/jobs/request.ts'
import type { AsOwner } from '../../protocol/rules/jobs/users/as-owner.ts'
import type { Directives } from '../../protocol/scripts/directives.ts'
import type { JobRequest } from '../../protocol/scripts/job-document.ts'
import type { OptionLayers } from '../../protocol/scripts/option-layers.ts'
import { overrideJobOptions, type JobOptions } from '../../protocol/scripts/options/job-options.ts'
import { createdDirectories } from '../../protocol/scripts/shell/created-directories.ts'
import { spellingsOf, type OptionTable } from '../base/arguments.ts'
import type { Context } from '../base/command.ts'
import { exitCodes } from '../base/failure.ts'
import { jsonText } from '../base/output.ts'
import { liveLine, type LiveLine } from '../base/progress.ts'
import { freshNonce, openUser, userName, type User } from '../base/user-key.ts'
import { constraintsOf } from './constraints.ts'
import { summaryText } from './data/data-text.ts'
import { findInputTree } from './data/input-tree.ts'
import { resolveWorkInputs, type JobInputs } from './data/job-inputs.ts'
import { warnOfCopies } from './input-warnings.ts'
import type { Snapshot } from './inputs.ts'
import { jobDocument } from './job-request.ts'
import { checkExpressions, type Work } from './job-script.ts'
import { printNote } from './notes.ts'
import { withShellSetup } from './plan/send-layers.ts'
import { shareLines } from './plan/share-text.ts'
import {
  planSubmitShare,
  returnsToRoots,
  withShare,
  type SubmitPlanner,
  type SubmitShare,
} from './plan/submit-share.ts'
import { preflight, preflightIfRunning, printNotes, type Preflight } from './preflight.ts'
import { withPropagatedLimits } from './resource-limits.ts'
import { carriedScript } from './script-text.ts'
import { requireSiteWithSpace } from './size-quote.ts'
import { beginEpochMs, findParents } from './start-conditions.ts'
import { reportVariables, unsentVariableLines } from './variables.ts'

export interface PreparedJob extends Pick<JobInputs, 'options'> {
  /** If it has a local image, the caller closes it. */
  readonly data: JobInputs['data']
  readonly snapshot: Snapshot
  readonly line: LiveLine
  readonly constraints: JobChange | undefined
  /** Set if the job has a copy-back. `manifest` lists the files that gridnode has chosen. */
  readonly returning: { readonly planned: SubmitShare; readonly manifest: Manifest } | undefined
  readonly asOwner?: AsOwner | undefined
  readonly rerunOf?: string
  /** Absent for the stored copy of an earlier job. */
  readonly sent?: SubmitShare
  describe(user: JobRequest['user'], nonce: string, added?: JobOptions): JobDocument
}

interface JobCommand {
  readonly name: string
  readonly options: OptionTable
  /** By default, the job is not checked, and does not run with its owner's access. */
  readonly plan?: SubmitPlanner
}

export async function prepareJob(
  context: Context,
  {
    work,
    layers,
    command,
  }: { readonly work: Work; readonly layers: OptionLayers; readonly command: JobCommand },
): Promise<PreparedJob> {
  const { args, terminal, json } = context
  const { directives } = work
  await checkExpressions(layers.merged)

  await warnOfIgnored(context, directives)
  if (!json && !args.flag('quiet')) await warnOfScriptOptions(context, command)
  await reportVariables(terminal, layers.merged)
  const line = liveLine(terminal)
  const inputs = await resolveWorkInputs(context, work, layers)
  const { data } = inputs
  const dry = args.flag('dry-run')
  const found = await findInputTree(context, inputs)
  const planned = await (command.plan ?? planSubmitShare)(context, work, inputs)
  const { asOwner, seenAt } = planned
  // A new quote would replace the one from which --take selects. Rentals have their own.
  if (!dry && args.value('take') === undefined && command.name !== 'rent') {
    const job = { ...work, planned, otherBytes: found.sizeBytes, dialect: directives.dialect }
    await requireSiteWithSpace(context, { ...job, seenAt: planned.roots && planned.share.root })
  }
  const given = await found.read(line)
  const {
    snapshot,
    manifest,
    options: merged,
    roots,
  } = await withShare(context, planned, given, dry ? undefined : line)
  // Nothing may leave unannounced, so these lines also accompany JSON.
  const unsent = unsentVariableLines(planned.draft.scan, merged, terminal.env)
  for (const text of [...shareLines(planned), ...unsent]) {
    await printNote(terminal, text.startsWith('warning') ? text : `note: ${text}`)
  }
  if (!json && !args.flag('quiet')) {
    await warnOfCopies(context, inputs, snapshot.manifest)
    const tasks = merged.array ? rangesSize(merged.array.tasks) : 1
    // The standard output of a dry run is the job document.
    const sink = dry ? terminal.err : terminal.out
    if (data) await sink.write(summaryText(data, snapshot.data!, tasks))
  }
  const after = dry ? [] : await findParents(context, merged.dependencies)
  const created = after.length > 0 ? createdDirectories(work) : []
  if (created.length > 0) {
    await printNote(
      terminal,
      `note: the script creates ${created.join(', ')}, so it does not inherit that from a job ` +
        "without --out; to inherit it, use 'mkdir -p'",
    )
  }
  const constraints = constraintsOf(merged, terminal.nowEpochMs())
  const beginsEpochMs = beginEpochMs(merged.begin, terminal.nowEpochMs())
  const describe = (user: JobRequest['user'], nonce: string, added: JobOptions = {}): JobDocument =>
    jobDocument({
      options: overrideJobOptions(withPropagatedLimits(merged), added),
      fallbackName: work.fallbackName,
      script: carriedScript({ text: withShellSetup(planned), isUtf8: work.isUtf8 }),
      args: work.args,
      inputs: snapshot,
      data: snapshot.data,
      user,
      nonce,
      env: terminal.env,
      dialect: directives.dialect,
      after,
      beginEpochMs: beginsEpochMs,
      seenAt,
      roots,
    })
  const returning = planned.isChecked || returnsToRoots(planned) ? { planned, manifest } : undefined
  return {
    options: merged,
    data,
    snapshot,
    line,
    constraints,
    returning,
    asOwner,
    sent: planned,
    describe,
  }
}

/** Creates the user's document, with the budget and the notes from the daemon. */
export async function checkedJob(
  context: Context,
  prepared: PreparedJob,
  added?: JobOptions,
): Promise<Preflight & { readonly user: User }> {
  const user = openUser(context.terminal)
  const publicKeyHex = toHex(user.signer.key.publicKey)
  const draft = {
    ...prepared.describe({ name: user.name, publicKeyHex }, freshNonce(), added),
    ...(prepared.rerunOf && { rerun_of: prepared.rerunOf }),
  }
  return { user, ...(await preflight(context, draft, prepared.options)) }
}

/**
 * Prints the job document without side effects. The user key is not created, so the signing fields
 * are omitted.
 */
export async function printDraft(context: Context, prepared: PreparedJob): Promise<number> {
  const placeholderUser = { name: userName(context.terminal), publicKeyHex: '00'.repeat(32) }
  const draft = prepared.describe(placeholderUser, '00'.repeat(16))
  const checked = await preflightIfRunning(context, draft, prepared.options)
  await printNotes(context, checked?.notes ?? [])
  const document = { ...(checked?.document ?? draft), ...prepared.constraints }
  const { script, key: _key, nonce: _nonce, ...rest } = document
  await context.terminal.out.write(jsonText({ ...(unshape(rest) as object), script }))
  return exitCodes.done
}

async function warnOfIgnored(
  { terminal, json, args }: Context,
  directives: Directives,
): Promise<void> {
  for (const { line, option, why, isWarning } of directives.ignored) {
    if (!isWarning && (json || args.flag('quiet'))) continue
    const text = option === 'note' ? why : `${option} is ignored: ${why}`
    await printNote(terminal, `${isWarning ? 'warning' : 'note'}: line ${line}: ${text}`)
  }
}

/**
 * Warns about options after the script name, which are passed to the script as with sbatch. They
 * are often intended for the command, and the mistake would otherwise go unnoticed.
 */
async function warnOfScriptOptions(
  { args, terminal }: Context,
  { name, options }: JobCommand,
): Promise<void> {
  const [script, ...scriptArgs] = args.words
  const names = spellingsOf(options)
  const own = scriptArgs.find(
    (word) => /^--./.test(word) && names.has(word.slice(2).split('=')[0]!),
  )
  if (own === undefined) return
  await printNote(
    terminal,
    `note: ${own} is passed to ${script}; options for ${name} must precede the script`,
  )
}
