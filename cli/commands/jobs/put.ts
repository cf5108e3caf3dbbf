// `gridnode job put`: delivers a small file to a running task [EARLY-6].
//
// Invariant: the file is written by a process in the task, so it takes the same permission as
// `gridnode job exec`, and the host's daemon writes nothing.

import { readFileSync, statSync } from 'node:fs'
import { basename, dirname, join, normalize, relative, resolve } from 'node:path'
import { readProgram } from '../../../node/system/program-file.ts'
import { formatBytes } from '../../../protocol/base/units.ts'
import { pathErrorOf, pathErrorTexts } from '../../../protocol/rules/jobs/manifest.ts'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { failure, messageOf, usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { awaitsCopyBack } from '../../base/state-directory.ts'
import { freshNonce } from '../../base/user-key.ts'
import type { JobHome } from '../../jobs/job-home.ts'
import { homeByUniqueName } from '../../jobs/job-lookup.ts'
import { selectRunningTask } from '../../jobs/select-task.ts'
import { openSession } from '../../jobs/session.ts'
import { recordDelivery, runOf, type Delivery } from '../../results/delivered-files.ts'
import { rowsOf } from '../../results/open-jobs.ts'
import { openRecords, type JobRecord } from '../../results/records.ts'
import { resolveLinks } from '../../submit/local-paths.ts'
import { partPrefix } from '../../submit/share/select-files.ts'

export const put: Command = {
  usage: ['[options] JOB FILE [PATH]'],
  about:
    'Copies a file of up to 1 MiB to a running task, such as a stop file or a changed parameter ' +
    "file. PATH is relative to the job's directory. By default it is the path of FILE in that " +
    'directory, or else the name of FILE. The task sees the file appear at once, and an existing ' +
    'file is replaced.',
  options: {
    task: { kind: 'value', short: 't', value: 'N', help: 'index of the array task' },
  },
  examples: [
    ['gridnode job put 3f2a STOPCAR', 'deliver a stop file'],
    ['gridnode job put 3f2a --task 7 new.conf run7/app.conf', 'replace a file of task 7'],
  ],
  notes:
    "The command needs the same access as 'gridnode job exec'. A task that starts over does not " +
    "have the file. If the job was submitted from another machine, PATH is as for 'gridnode job peek'.",
  run: runPut,
}

const program = readProgram('./put.sh', import.meta.url)
const bytesMax = 2 ** 20
const errorBytesMax = 1_000
const deliveryMsMax = 120_000

async function runPut(context: Context): Promise<number> {
  const { args, terminal } = context
  const [jobArg, file, named, ...more] = args.words
  if (file === undefined || more.length > 0) {
    throw usageFailure('expected a job and a file, such as 3f2a STOPCAR')
  }
  const source = resolve(terminal.cwd, file)
  const read = readSource(source)
  const home = await homeByUniqueName(context, jobArg)
  const task = await selectRunningTask(context, home)
  if (home.detail.native && home.detail.taskRows.find((one) => one.task === task)?.inPlace) {
    throw failure('conflict', 'the task runs in place; create the file in its directory')
  }
  const records = home.site === '' && awaitsCopyBack(terminal) ? openRecords(terminal) : undefined
  const record = records?.get(home.job)
  const delivery = { ...read, path: treePath(record, source, named) }
  let confirmed: boolean
  if (!records || !record || record.whole || record.returnsOnlyRoots) {
    confirmed = await deliver(context, home, task, delivery)
  } else {
    // A stop file may end the task at once, and its merge must wait for the record.
    const release = await records.lockFiles()
    try {
      const [sent, [row]] = [records.listing(home.job), await rowsOf(context, [home.job])]
      confirmed = await deliver(context, home, task, delivery)
      if (row && confirmed)
        await recordDelivery(terminal, { record, sent, run: runOf(row, task) }, delivery)
    } finally {
      release?.()
    }
  }
  const { path, content } = delivery
  const of = home.detail.tasks.total > 1 ? `task ${task} of ` : ''
  return printResult(
    context,
    { job: home.job, task, path, sizeBytes: content.length, confirmed },
    () => `delivered ${printable(path)} to ${of}job ${home.label}\n`,
  )
}

function readSource(source: string): Omit<Delivery, 'path'> {
  try {
    const status = statSync(source)
    if (!status.isFile()) throw new Error('it is not a regular file')
    const content = status.size > bytesMax ? undefined : readFileSync(source)
    if (!content || content.length > bytesMax)
      throw new Error(`it exceeds ${formatBytes(bytesMax)}`)
    return { content, mode: (status.mode & 0o777) | 0o600 }
  } catch (error) {
    throw failure('no_input', `cannot send ${source}: ${messageOf(error)}`)
  }
}

/** A task starts in the root of its tree, which may be above the directory of a batch job. */
function treePath(
  record: JobRecord | undefined,
  source: string,
  named: string | undefined,
): string {
  const real = join(resolveLinks(dirname(source)).real, basename(source))
  if (named === undefined && record && isInside(real, record.directory)) {
    return treePath(record, source, relative(record.directory, real))
  }
  const path = named?.endsWith('/') || named === '.' ? join(named, basename(source)) : named
  const plain = normalize(path ?? basename(source))
  const problem = pathErrorOf(plain)
  if (problem) throw usageFailure(`the path ${plain} ${pathErrorTexts[problem]}`)
  return record ? join(relative(record.root, record.directory), plain) : plain
}

/** Returns false if the task ended while the complete file was being renamed. */
async function deliver(
  context: Context,
  home: JobHome,
  task: number,
  { path, content, mode }: Delivery,
): Promise<boolean> {
  const session = freshNonce()
  const part = partPrefix + session
  const words = [dirname(path), basename(path), `${content.length}`, mode.toString(8)]
  const command = ['/bin/sh', '-c', program, 'gridnode-put', ...words, part]
  const start = { session, task, command, terminal: 0, rows: 0, columns: 0 }
  const signal = AbortSignal.timeout(deliveryMsMax)
  const notDelivered = (code: string, why: string): Error =>
    failure(code, `cannot deliver ${printable(path)}: ${printable(why)}`)
  try {
    const opened = await openSession(context, home, start, signal)
    opened.stream.end(content)
    const [own, others] = await Promise.all([lastText(opened.stream), lastText(opened.errors)])
    const code = opened.exit()?.code
    if (code === 0 || own.includes(`${part} stored`)) return true
    if (!own.endsWith(`${part} complete`)) {
      const why = own.replace(`${part} complete; `, '')
      throw notDelivered('conflict', why || others || `exit code ${code}`)
    }
    await context.terminal.err.write(
      'note: the task was ending as the file arrived, and may not have read it\n',
    )
    return false
  } catch (error) {
    throw signal.aborted ? notDelivered('conflict', 'the task has not confirmed it in time') : error
  }
}

/** Returns the end of a stream as one line. */
async function lastText(from: AsyncIterable<Buffer>): Promise<string> {
  let text = ''
  for await (const bytes of from) text = (text + bytes.toString()).slice(-errorBytesMax)
  return text.trim().replaceAll('\n', '; ')
}
