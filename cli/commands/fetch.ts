// `gridnode fetch`: downloads the results of a job into a directory.

import type { ResultFile } from '../../protocol/api/jobs.ts'
import { formatBytes, plural } from '../../protocol/base/units.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { exitCodes, failure, usageFailure } from '../base/failure.ts'
import { itemTable, printable } from '../base/output.ts'
import { withLinks } from '../jobs/fetch-links.ts'
import { fetchResults, uploadsText } from '../jobs/fetch-results.ts'
import { onlyPatterns, selectResults } from '../jobs/fetch-selection.ts'
import { unfinishedText } from '../jobs/fetch-warnings.ts'
import { homeByIdOrName } from '../jobs/job-lookup.ts'
import { unreturnedText } from '../jobs/unreturned-text.ts'
import { judgeWithoutAgent, verdictsOf } from '../results/check/fetched-verdicts.ts'

export const fetch: Command = {
  usage: ['[options] JOB [DIR]'],
  about:
    'Downloads the available results of a job into DIR (default: a directory named after the ' +
    'job id). Each task of an array has its own subdirectory. Standard output and standard ' +
    "error are saved as stdout and stderr, unless the script's scheduler directives name other " +
    'files. JOB[3-5] selects tasks of an array. Files that a job has uploaded with --out-to are ' +
    'listed, but not downloaded.',
  options: {
    only: {
      kind: 'list',
      value: 'PATTERN',
      help: "only the files that match, in each task; patterns are as for 'submit --out'",
    },
    list: { kind: 'flag', short: 'l', help: 'list the files without downloading them' },
    force: { kind: 'flag', short: 'f', help: 'overwrite existing files' },
  },
  examples: [
    ['gridnode fetch 3f2a', 'download into ./3f2a91c0b7d4'],
    ['gridnode fetch 3f2a results', 'download into ./results'],
    ["gridnode fetch '3f2a[3-5]' --only '*.csv'", 'download the CSV files of three tasks'],
    ['gridnode fetch --list 3f2a', 'list the available results'],
  ],
  run: runFetch,
}

async function runFetch(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const [jobArg, into, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected JOB and DIR, got ${args.words.join(' ')}`)
  const patterns = onlyPatterns(args.list('only'))
  const home = await homeByIdOrName(context, jobArg)
  const { job, label } = home
  const all = withLinks(await home.results())
  const { files: listed, unmatched } = selectResults(all, home, patterns)
  const code = unmatched.length > 0 ? exitCodes.failed : exitCodes.done
  const errors = unmatched
    .map(
      (pattern) =>
        `gridnode: --only '${printable(pattern)}' matches no result of job ${label}; see '${context.suggest('fetch', '--list', label)}'\n`,
    )
    .join('')
  const inPlace = home.detail.taskRows.some((row) => row.inPlace)
    ? `note: tasks that run in place leave their files in the job's directory\n`
    : ''
  const warnings =
    inPlace +
    (listed.length > 0 ? unfinishedText(home.detail) : '') +
    unreturnedText(context, home.detail)
  if (args.flag('list')) {
    const files = listed.filter((file) => !file.directory && file.link === undefined)
    if (json || files.length > 0 || errors === '') await listResults(context, files)
    await terminal.err.write(warnings + errors)
    return code
  }
  if (listed.length === 0 && errors !== '')
    throw failure('no_match', errors.replaceAll('gridnode: ', '').trimEnd())
  const target = into ?? job
  const fetched = await fetchResults(context, home, {
    detail: home.detail,
    listed,
    isPartial: listed.length < all.length,
    into: target,
    force: args.flag('force'),
  })
  const text =
    fetched.files === 0
      ? fetched.uploads
        ? ''
        : `job ${home.name.tasks === undefined ? label : `${label}[${home.name.tasks}]`} has no results yet; see '${context.suggest('status', label)}'\n`
      : `${plural(fetched.files, 'file')}, ${formatBytes(fetched.sizeBytes)}, in ${target}\n`
  await judgeWithoutAgent(context, job)
  const judged = await verdictsOf(context, job, home.name.tasks)
  await printResult(context, { job, ...fetched, ...judged }, () => text + uploadsText(fetched))
  await terminal.err.write(warnings + errors)
  return code
}

async function listResults(context: Context, files: readonly ResultFile[]): Promise<void> {
  const text =
    files.length === 0
      ? 'no results yet\n'
      : itemTable(context, files, [
          { title: 'SIZE', align: 'right', cell: ({ sizeBytes }) => formatBytes(sizeBytes) },
          {
            title: 'FILE',
            shrinkTo: 30,
            cell: ({ path, executable, url }) => url ?? `${path}${executable ? '*' : ''}`,
          },
        ])
  await printResult(context, files, () => text)
}
