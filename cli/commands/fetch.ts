// `gridnode fetch`: copies the results of a job into a directory.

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
    'Writes the results of a job that are at this node into DIR (default: a directory named by ' +
    'the id). Those of an array lie in a directory a task. Standard output and error are stdout ' +
    'and stderr, or where the script of a scheduler puts them.',
  options: {
    list: { kind: 'flag', short: 'l', help: 'only list the files' },
    force: { kind: 'flag', short: 'f', help: 'overwrite files that are there' },
  },
  examples: [
    ['gridnode fetch 3f2a', 'into ./3f2a91c0b7d4'],
    ['gridnode fetch 3f2a results', 'into ./results'],
    ['gridnode fetch --list 3f2a', 'what there is'],
  ],
  run: runFetch,
}

async function runFetch(context: Context): Promise<number> {
  const { args, terminal, json } = context
  const [word, into, ...more] = args.words
  if (more.length > 0) throw usageFailure(`expected JOB and DIR, got ${args.words.join(' ')}`)
  const home = await homeOf(context, word)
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
      ? `job ${job} has no results here yet; '${context.suggest('status', job)}' says why\n`
      : `${plural(fetched.files, 'file')}, ${formatBytes(fetched.sizeBytes)}, in ${target}\n`
  await terminal.out.write(json ? jsonText({ job, ...fetched }) : text)
  if (!json) await terminal.err.write(unreturnedText(context, home.detail))
  return exitCodes.done
}

async function listResults(context: Context, files: readonly ResultFile[]): Promise<number> {
  const { terminal, json, style } = context
  const text =
    files.length === 0
      ? 'no results are here yet\n'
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
