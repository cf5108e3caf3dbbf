// [HANDLE-4] Describes for `quote --all` how the batch commands and overflow would handle a script, and
// what they would send. It uses their planners, and submits and uploads nothing.

import { relative, resolve } from 'node:path'
import { readAtMost } from '../../../node/system/bounded-read.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { plural } from '../../../protocol/base/units.ts'
import { atHomeTexts, checkText } from '../../../protocol/handling/handling-text.ts'
import { handlingOf, isScheduled } from '../../../protocol/handling/handling.ts'
import type { Dialect } from '../../../protocol/rules/jobs/job.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { readDirectives } from '../../../protocol/scripts/directives.ts'
import { planQueued } from '../../agent/native/snapshot.ts'
import { findOverflowPartition, previewOverflow } from '../../agent/overflow/preview.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes, staying } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { inputsOf, planBatch, type BatchPlan } from '../../batch/batch-plan.ts'
import { homePlanOf } from '../../batch/in-place.ts'
import { readNative } from '../../batch/native/native-job.ts'
import { submitCommands } from '../../batch/native/submit-commands.ts'
import { previewNative } from '../../batch/native/submit-native.ts'
import { noParents } from '../../batch/parent-files.ts'
import { requireKnownPlan } from '../../results/check/request.ts'
import { attempt, statusOf } from '../../submit/local-paths.ts'
import { hangingText } from '../../submit/notes.ts'
import type { JobShare } from '../../submit/plan/job-share.ts'
import { shareTable } from '../../submit/plan/share-table.ts'
import { scriptText } from '../../submit/script-text.ts'
import { hasContent } from '../../submit/share/select-files.ts'
import { offeredFiles } from '../../submit/share/share-draft.ts'
import { sharePolicy } from '../../submit/share/share-settings.ts'

/** What is known of a job before its files are planned. */
interface Section {
  readonly lines: string[]
  /** An error then keeps the job at its home, instead of failing its submission. */
  mayRunInPlace: boolean
}

const entriesShown = 100

export async function batchPreview(context: Context): Promise<string> {
  const [name, ...args] = context.args.words
  const script =
    name === undefined || name === '-' ? undefined : scriptAt(resolve(context.terminal.cwd, name))
  if (script === undefined) return ''
  const read = readDirectives(script)
  const dialect = (read.ok ? read.value : read.refusal.understood)?.dialect ?? 'slurm'
  const title = (text: string): string => `${context.style.bold(`with ${text}`)}\n`
  let text = title(submitCommands[dialect].name)
  text += await sectionText(context, (section) => planCommand(context, section, dialect, script))
  const { scheduler } = await sharePolicy(context, {})
  // An sinfo without a cluster would query DNS.
  const isForSbatch = dialect === 'slurm' && scheduler === submitCommands[dialect].scheduler
  const partition = isForSbatch ? await findOverflowPartition(context) : undefined
  if (partition === 'unknown') text += `\n${title('overflow')}no preview: Slurm does not respond\n`
  else if (partition) {
    text += `\n${title(`overflow, to the partition ${partition.name}`)}`
    text += await sectionText(
      context,
      async (section) => {
        section.mayRunInPlace = true
        const plan = await previewOverflow(context, partition, { script, args })
        return planQueued({ context, plan })
      },
      { showsFiles: false },
    )
  }
  return `${text}\n${title('gridnode submit')}`
}

/** The script is read again, which a pipe does not allow. `submit` reports what is wrong with it. */
function scriptAt(path: string): string | undefined {
  const read = statusOf(path)?.isFile() && attempt(() => readAtMost(path, limits.scriptBytes))
  return read && 'bytes' in read ? scriptText(read.bytes)?.text : undefined
}

/** Follows `submitNative` and `submitBatch`. */
async function planCommand(
  context: Context,
  section: Section,
  dialect: Dialect,
  script: string,
): Promise<BatchPlan> {
  const args = dialect === 'lsf' ? [] : context.args.words
  using reading = await readNative(context, dialect, args, Buffer.from(script))
  const { handling, bypass, plan } = (await previewNative(context, dialect, reading)) ?? {}
  if (handling && isScheduled(handling)) {
    section.lines.push(atHomeTexts[handling.atHome])
    section.mayRunInPlace = true
    if (plan) return await planQueued({ context, plan })
    throw staying(handling.stays[0]!.cause, handling.stays[0]!.text)
  }
  if (bypass) section.lines.push(`the job bypasses this cluster's queue, because ${bypass}`)
  if (reading.portable instanceof CommandFailure) throw reading.portable
  if (reading.unlimited) throw reading.unlimited
  const batch = reading.portable.job
  const inputs = await inputsOf(context, batch)
  try {
    const policy = await sharePolicy(context, inputs.options)
    const home = homePlanOf(context, { batch, inputs }, { policy, parents: noParents })
    const { atHome, stays } = handlingOf(home.facts)
    section.lines.push(atHomeTexts[atHome])
    section.mayRunInPlace = atHome === 'in_place'
    if (section.mayRunInPlace && stays[0]) throw staying(stays[0].cause, stays[0].text)
    return await planBatch(context, batch, { ...inputs, ...home })
  } finally {
    inputs.data?.localImage?.close()
  }
}

async function sectionText(
  context: Context,
  plan: (section: Section) => Promise<BatchPlan>,
  { showsFiles = true } = {},
): Promise<string> {
  const section: Section = { lines: [], mayRunInPlace: false }
  const { lines } = section
  const wrapped = (texts: readonly string[]): string =>
    texts.map((one) => hangingText(printable(one), context.terminal.out.columns())).join('')
  try {
    const { planned, handling, check } = await plan(section)
    requireKnownPlan(context, planned, check)
    const stays = planned.isHomeChosen || planned.draft.obstacles.length > 0
    lines.push(stays ? 'it stays at this site' : 'it may leave, if another site accepts it')
    lines.push(checkText(handling))
    if (!showsFiles) return wrapped(lines)
    return `${wrapped(lines)}${shareTable(context, planned)}\n${wrapped(directoryLines(planned))}`
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.exitCode === exitCodes.unreachable) throw error
    const outcome = section.mayRunInPlace ? 'it stays at this site' : 'no preview'
    const label = error.code === 'software_pending' ? 'no preview yet' : outcome
    lines.push(`${label}: ${error.message.replaceAll(/\n\s*/g, '; ')}`)
    if (showsFiles)
      lines.push('a batch job that leaves gets the files that it uses from its directory')
    return wrapped(lines)
  }
}

function directoryLines({ draft }: JobShare): string[] {
  const { top, selection } = draft
  const offered = offeredFiles(draft)
  const paths = [...selection.files.keys()].filter(
    (path) => isInside(path, top) && hasContent(selection, path),
  )
  const { onUse, atStart = [] } = Object.groupBy(paths.toSorted(), (path) =>
    offered.has(path) ? 'onUse' : 'atStart',
  )
  return [
    `sent from the job's directory: ${entriesText(top, atStart)}`,
    ...(onUse ? [`sent only if the job opens it: ${entriesText(top, onUse)}`] : []),
  ]
}

function entriesText(top: string, paths: readonly string[]): string {
  const entries = Map.groupBy(paths, (path) => relative(top, path).replace(/\/.*/s, '/'))
  const names = [...entries]
    .slice(0, entriesShown)
    .map(([name, { length }]) =>
      name.endsWith('/') ? `${name} (${plural(length, 'file')})` : name,
    )
  const more = entries.size > entriesShown ? ` and ${entries.size - entriesShown} more` : ''
  return `${names.join(', ') || 'nothing'}${more}`
}
