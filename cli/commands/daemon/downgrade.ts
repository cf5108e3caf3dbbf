// `gridnode admin downgrade`: converts the data directory of a stopped site for the previous release.

import { rejectWords } from '../../base/arguments.ts'
import { printResult, wrap, type Command, type Context } from '../../base/command.ts'
import { exitCodes, usageFailure } from '../../base/failure.ts'

interface Finding {
  readonly code: string
  readonly text: string
  readonly count: number
  readonly names: readonly string[]
  readonly remedy?: string
  readonly isAcceptable?: true
}

const namesShownMax = 20

export const downgrade: Command = {
  usage: ['[options]'],
  about:
    'Converts the data directory so that gridnode 0.3.0 opens it with the same ledger and jobs. ' +
    "Run it as the daemon's account while the daemon and its standby are stopped. It lists what " +
    'is lost. If 0.3.0 would misread a job or ignore a limit, it names them, changes nothing ' +
    'and exits with 1.',
  options: {
    'dry-run': { kind: 'flag', help: 'only list what blocks the downgrade or is lost' },
    accept: {
      kind: 'list',
      value: 'CODE',
      help: 'accept a loss that blocks the downgrade; repeatable',
    },
  },
  examples: [['gridnode admin downgrade --dry-run', 'check whether the site can be downgraded']],
  notes:
    'After an interruption, repeat the command. If 0.3.0 cannot read the configuration, the ' +
    "data directory's gridnode.toml is set aside and replaced with a translation. Starting this " +
    'version upgrades the site again and puts the original back.',
  run: runDowngrade,
}

async function runDowngrade(context: Context): Promise<number> {
  const { args, directory, terminal, json } = context
  rejectWords(args)
  const site = await import('../../../node/downgrade/downgrade.ts')
  const { version, acceptableCodes } = site.previousRelease
  const accepted = args.list('accept').flatMap((codes) => codes.split(','))
  const unknown = accepted.find((code) => !acceptableCodes.includes(code))
  if (unknown !== undefined) {
    throw usageFailure(`--accept: expected one of ${acceptableCodes.join(', ')}, got '${unknown}'`)
  }
  const result = await site.downgrade({
    directory,
    accepted,
    isDryRun: args.flag('dry-run'),
    async onPlan({ blockers, losses, replacesConfig }) {
      if (json) return
      const paragraphs = [
        ...losses.map((one) => findingText('Loss', one)),
        ...(replacesConfig ? [configNote] : []),
        ...blockers.map((one) => findingText('Blocked', one) + remedyText(one)),
      ]
      await terminal.out.write(paragraphs.map((text) => `${text}\n`).join(''))
    },
  })
  const isBlocked = result.blockers.length > 0
  await printResult(context, { version, ...result }, () =>
    result.converted
      ? `converted for gridnode ${version}; install that version before you start the daemon\n`
      : `the site ${isBlocked ? 'cannot' : 'can'} be downgraded to ${version}; nothing was changed\n`,
  )
  return isBlocked ? exitCodes.failed : exitCodes.done
}

const configNote =
  "Config: a translation replaces the data directory's gridnode.toml until the next\n" +
  '  upgrade. Changes to the original and to gridnode.d have no effect until then.\n'

function findingText(label: string, { text, names, count }: Finding): string {
  const more = count > namesShownMax ? [`and ${count - namesShownMax} more; see --json`] : []
  const items = [...names.slice(0, namesShownMax), ...more]
  return (
    indented(`${label}: ${text}:`, 2).trimStart() + items.map((one) => indented(one, 4)).join('')
  )
}

function remedyText({ code, remedy = '', isAcceptable }: Finding): string {
  return indented(
    `Remedy: ${remedy}.${isAcceptable ? ` To accept the loss, add --accept=${code}.` : ''}`,
    2,
  )
}

function indented(text: string, columns: number): string {
  return wrap(text, 80 - columns)
    .map((line) => `${' '.repeat(columns)}${line}\n`)
    .join('')
}
