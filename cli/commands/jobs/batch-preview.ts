// Describes for `quote --all` what a batch command would send with a script, and whether the job
// could leave. It uses the planner of the batch commands, and submits and uploads nothing.

import { relative } from 'node:path'
import { plural } from '../../../protocol/base/units.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { planJob } from '../../agent/native/snapshot.ts'
import type { Context } from '../../base/command.ts'
import { CommandFailure, exitCodes } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { planBatch } from '../../compat/batch/submission.ts'
import { readNative } from '../../compat/native/native-job.ts'
import { submitCommands } from '../../compat/native/submit-commands.ts'
import { previewNative } from '../../compat/native/submit-native.ts'
import type { Work } from '../../submit/job-script.ts'
import { resolveLinks, statusOf } from '../../submit/local-paths.ts'
import { hangingText } from '../../submit/notes.ts'
import type { JobShare } from '../../submit/share/job-share.ts'
import { shareTable } from '../../submit/share/share-table.ts'

const entriesShown = 100

export async function batchPreview(context: Context, work: Work): Promise<string> {
  const { source, directives } = work
  // The script is read again, which a pipe does not allow.
  if (source?.path === undefined || !statusOf(resolveLinks(source.path).real)?.isFile()) return ''
  const { dialect = 'slurm' } = directives
  const line = (text: string) => hangingText(printable(text), context.terminal.out.columns())
  let text = `${context.style.bold(`with ${submitCommands[dialect].name}`)}\n`
  let outcome = 'no preview'
  try {
    const args = dialect === 'lsf' ? [] : context.args.words
    using reading = await readNative(context, dialect, args, Buffer.from(source.text))
    const plan = await previewNative(context, dialect, reading)
    if (plan) {
      text += "the job enters this cluster's queue\n"
      outcome = 'it stays at this site'
    }
    if (plan instanceof CommandFailure) throw plan
    if (reading.portable instanceof CommandFailure) throw reading.portable
    const planned = await (plan
      ? planJob({ context, plan })
      : planBatch(context, reading.portable.job))
    const stays = planned.isHomeChosen || planned.draft.obstacles.length > 0
    text += stays ? 'it stays at this site\n' : 'it may leave, if another site accepts it\n'
    text += `${shareTable(context, planned)}\n${line(directoryText(planned))}`
  } catch (error) {
    if (!(error instanceof CommandFailure) || error.exitCode === exitCodes.unreachable) throw error
    const label = error.code === 'software_pending' ? 'no preview yet' : outcome
    text += line(`${label}: ${error.message.replaceAll(/\n\s*/g, '; ')}`)
    text += 'a batch job that leaves takes its whole directory\n'
  }
  return `${text}\n${context.style.bold('with gridnode submit')}\n`
}

function directoryText({ draft: { top, selection } }: JobShare): string {
  const paths = [...selection.files.keys()].filter((path) => isInside(path, top)).toSorted()
  const entries = Map.groupBy(paths, (path) => relative(top, path).replace(/\/.*/s, '/'))
  const names = [...entries]
    .slice(0, entriesShown)
    .map(([name, { length }]) =>
      name.endsWith('/') ? `${name} (${plural(length, 'file')})` : name,
    )
  const more = entries.size > entriesShown ? ` and ${entries.size - entriesShown} more` : ''
  return `sent from the job's directory: ${names.join(', ') || 'nothing'}${more}`
}
