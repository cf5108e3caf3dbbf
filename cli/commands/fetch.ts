// `gridnode fetch`: downloads the results of a job into a directory.

import type { ResultFile } from '../../node/http/api/jobs.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { jsonText, plural, table } from '../base/output.ts'
import { fetchResults } from '../jobs/fetch-results.ts'
import { homeOf } from '../jobs/job-home.ts'
import { unreturnedText } from '../jobs/unreturned-text.ts'

export const fetch: Command = {
  usage: ['[options] JOB [DIR]'],
  about:
    'Downloads the available results of a job into DIR (default: a directory named after the ' +
    'job id). Each task of an array has its own subdirectory. Standard output and standard ' +
    "error are saved as stdout and stderr, unless the script's scheduler directives name other " +
    'files.',
  options: {
    list: { kind: 'flag', short: 'l', help: 'list the files without downloading them' },
    force: { kind: 'flag', short: 'f', help: 'overwrite existing files' },
  },
  examples: [
    ['gridnode fetch 3f2a', 'download into ./3f2a91c0b7d4'],
    ['gridnode fetch 3f2a results', 'download into ./results'],
    ['gridnode fetch --list 3f2a', 'list the available results'],
  ],
  run: runFetch,
}

async function runFetch(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const [jobArg, into, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected JOB and DIR, got ${args.words.join(' ')}`)
  const home = await homeOf(context, jobArg)
  const { job } = home
  if (args.flag('list')) return listResults(context, await home.results(false))
  const target = into ?? job
  const fetched = await fetchResults(context, home, {
    detail: home.detail,
    into: target,
    force: args.flag('force'),
  })
  const text =
    fetched.files === 0
      ? `job ${job} has no results yet; see '${context.suggest('status', job)}'\n`
      : `${plural(fetched.files, 'file')}, ${formatBytes(fetched.sizeBytes)}, in ${target}\n`
  await terminal.out.write(json ? jsonText({ job, ...fetched }) : text)
  if (!json) await terminal.err.write(unreturnedText(context, home.detail))
  return exitCodes.done
}

async function listResults(context: Context, files: readonly ResultFile[]): Promise<number> {
  const { terminal, json, style } = context
  const text =
    files.length === 0
      ? 'no results yet\n'
      : table(
          [
            { title: 'SIZE', align: 'right' },
            { title: 'FILE', shrinkTo: 30 },
          ],
          files.map(({ path, sizeBytes, executable }) => [
            formatBytes(sizeBytes),
            `${path}${executable ? '*' : ''}`,
          ]),
          { width: terminal.out.columns(), style },
        )
  await terminal.out.write(json ? jsonText(files) : text)
  return exitCodes.done
}
