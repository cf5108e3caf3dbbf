// `gridnode job restore`: restores the local files that a job's results have deleted or replaced.

import { basename, dirname, join, relative, resolve } from 'node:path'
import { isInside } from '../../../protocol/rules/jobs/roots.ts'
import { printResult, type Command, type Context } from '../../base/command.ts'
import { exitCodes, failure, usageFailure } from '../../base/failure.ts'
import { printable } from '../../base/output.ts'
import { homeByUniqueName } from '../../jobs/job-lookup.ts'
import { openRecords } from '../../results/records.ts'
import { restorable, restoreFiles, type Restored } from '../../results/restore.ts'
import { finishCopyBack } from '../../results/root-results.ts'
import { resolveLinks } from '../../submit/local-paths.ts'

export const restore: Command = {
  usage: ['[options] JOB [PATH...]'],
  about:
    'Restores the files that were deleted or replaced when the results of a job were copied back. ' +
    "The job's new files remain, and 'gridnode fetch' still has its versions of the others. A " +
    'file that has changed since then is first renamed to NAME.gridnode-NUMBER. The earlier ' +
    'versions are available until the job is purged or expires.',
  options: {
    list: { kind: 'flag', help: 'list the files without restoring them' },
    to: { kind: 'value', value: 'DIR', help: 'write the earlier versions to this directory' },
  },
  examples: [
    ['gridnode job restore 3f2a', 'restore all deleted and replaced files'],
    ['gridnode job restore 3f2a raw --to old', 'write the earlier files of raw/ to old/raw/'],
  ],
  run: runRestore,
}

async function runRestore(context: Context): Promise<number> {
  const { args, terminal } = context
  const [word, ...words] = args.words
  if (word === undefined) throw usageFailure('expected a job id or name')
  if (word.endsWith(']')) throw usageFailure('expected a whole job; select its files by path')
  const { job, label, detail } = await homeByUniqueName(context, word, { state: 'ended' })
  if (detail.isPurged) throw failure('not_found', `job ${label} was purged, with its earlier files`)
  await finishCopyBack(context, job)
  const to = args.value('to')
  const options = {
    // The last component may be a link that the job has changed.
    paths: words
      .map((one) => resolve(terminal.cwd, one))
      .map((one) => join(resolveLinks(dirname(one)).real, basename(one))),
    into: to === undefined ? undefined : resolve(terminal.cwd, to),
  }
  const entries = restorable(context, job, options)
  if (entries.length === 0) {
    if (openRecords(terminal).get(job)) {
      return printResult(
        context,
        [],
        () => `job ${label} has no recorded deletions or replacements\n`,
      )
    }
    throw failure(
      'not_found',
      `this account has not copied back job ${label}; run the command where the job was submitted`,
    )
  }
  const shown = (path: string): string =>
    printable(isInside(path, terminal.cwd) ? relative(terminal.cwd, path) || '.' : path)
  if (args.flag('list')) {
    const rows = entries.map(({ location, before, after }) => ({
      path: location,
      type: before.kind,
      change: after ? 'replaced' : 'deleted',
    }))
    return printResult(context, rows, () =>
      rows.map(({ path, change }) => `${change.padEnd(9)} ${shown(path)}\n`).join(''),
    )
  }
  const results = await restoreFiles(context, job, options)
  const lineOf = ({ path, outcome, renamedTo, error }: Restored): string => {
    const detail = renamedTo ? `the later version is now ${shown(renamedTo)}` : error
    return `${outcome.padEnd(9)} ${shown(path)}${detail ? ` (${printable(detail)})` : ''}\n`
  }
  await printResult(context, results, () => results.map(lineOf).join(''))
  return results.some(({ outcome }) => outcome === 'failed') ? exitCodes.failed : exitCodes.done
}
