// `gridnode job rescue`: downloads the directory of a task whose results exceeded a limit.

import { resolve } from 'node:path'
import { formatBytes, plural } from '../../../protocol/base/units.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { CommandFailure, exitCodes, failure, usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { liveLine } from '../../base/progress.ts'
import { onlyPatterns } from '../../jobs/fetch-selection.ts'
import { requestFromTask } from '../../jobs/job-home.ts'
import { homeByIdOrName } from '../../jobs/job-lookup.ts'
import { selectTask } from '../../jobs/select-task.ts'
import { downloadKept } from '../../results/download-kept.ts'

export const rescue: Command = {
  usage: ['[options] JOB [DIR]'],
  about:
    'Downloads the directory of a finished task whose results exceeded a limit, from the site ' +
    'that ran it, into DIR (default: JOB.TASK.rescued). That site keeps the directory for up to ' +
    "seven days; 'gridnode status' shows until when. No file is overwritten. Repeat the command " +
    'to continue an interrupted download.',
  options: {
    task: { kind: 'value', short: 't', value: 'N', help: 'index of the array task' },
    only: {
      kind: 'list',
      value: 'PATTERN',
      help: "only the files that match; patterns are as for 'submit --out'",
    },
  },
  examples: [
    ['gridnode job rescue 3f2a /scratch/ada/run', 'download all files'],
    ["gridnode job rescue 3f2a --task 7 --only '*.h5'", 'download some files of task 7'],
  ],
  run: runRescue,
}

const skippedShownMax = 20
const [busyTriesMax, busyPauseMs] = [30, 5_000]

async function runRescue(context: Context): Promise<number> {
  const { args, terminal } = context
  const [jobArg, into, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected JOB and DIR, got ${args.words.join(' ')}`)
  const patterns = onlyPatterns(args.list('only'))
  const home = await homeByIdOrName(context, jobArg)
  const { job } = home
  const task = selectTask(context, home)
  const state = (await home.status(String(task))).taskRows.find((row) => row.task === task)?.state
  if (state !== 'done' && state !== 'failed' && state !== 'cancelled') {
    throw failure('conflict', `task ${task} of job ${home.label} has not finished`)
  }
  const directory = into ?? `${job}.${task}.rescued`
  const line = liveLine(terminal)
  const sizeText = (done: { files: number; sizeBytes: number }): string =>
    `${plural(done.files, 'file')}, ${formatBytes(done.sizeBytes)}`
  const done = await downloadKept({
    name: `${job}.${task}`,
    into: resolve(terminal.cwd, directory),
    patterns,
    read: (path, offset) =>
      whenAdmitted(context, () =>
        requestFromTask(context, home, { verb: 'peek', args: { task, path, offset } }),
      ),
    onProgress: (progress) => line.show(sizeText(progress)),
  }).finally(() => line.clear())
  await printResult(
    context,
    { job, task, directory, ...done },
    () => `${sizeText(done)}, in ${directory}\n`,
  )
  const errors = [
    ...done.skipped
      .slice(0, skippedShownMax)
      .map(({ path, why }) => `${path} was not downloaded: ${why}`),
    ...(done.skipped.length > skippedShownMax
      ? [`--json lists all ${done.skipped.length} such files`]
      : []),
    ...done.unmatched.map((pattern) => `--only '${pattern}' matches no file`),
  ]
  await terminal.err.write(errors.map((text) => `gridnode: ${printable(text)}\n`).join(''))
  return errors.length > 0 ? exitCodes.failed : exitCodes.done
}

/** A home limits the requests per minute from another site. */
async function whenAdmitted<T>({ terminal }: Context, request: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await request()
    } catch (error) {
      const isBusy = error instanceof CommandFailure && error.code === 'busy'
      if (!isBusy || tries === busyTriesMax) throw error
      await terminal.sleep(busyPauseMs)
    }
  }
}
