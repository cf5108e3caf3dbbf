// `gridnode admin downgrade`: converts the data directory of a stopped site for the previous release.

import { existsSync } from 'node:fs'
import { overflowPaths } from '../../../node/overflow/settings.ts'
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
    'Converts the data directory so that gridnode 0.6.0 opens it with the same ledger and jobs. ' +
    "Run it as the daemon's account while the daemon and its standby are stopped. It lists what " +
    'is lost. If 0.6.0 would misread a job or ignore a limit, it names them, changes nothing ' +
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
    'After an interruption, repeat the command. Configuration files with newer keys are set ' +
    'aside and replaced with translations. Starting this version upgrades the site again and ' +
    "puts the originals back. To go back further, then run the older version's command.",
  run: runDowngrade,
}

async function runDowngrade(context: Context): Promise<number> {
  const { args, directory, terminal, json } = context
  rejectWords(args)
  const site = await import('../../../node/downgrade/downgrade.ts')
  const { version, acceptableCodes, formerCodes } = site.previousRelease
  const accepted = args.list('accept').flatMap((codes) => codes.split(','))
  const unknown = accepted.find((code) => ![...acceptableCodes, ...formerCodes].includes(code))
  if (unknown !== undefined) {
    throw usageFailure(`--accept: expected one of ${acceptableCodes.join(', ')}, got '${unknown}'`)
  }
  const result = await site.downgrade({
    directory,
    accepted,
    isDryRun: args.flag('dry-run'),
    overflowSettings: existsSync(overflowPaths.settings) ? overflowPaths.settings : undefined,
    async onPlan({ blockers, losses, replacedFiles: names }) {
      if (json) return
      const paragraphs = [
        ...losses.map((one) => findingText('Loss', one)),
        ...(names.length > 0
          ? [findingText('Config', { text: configNote, names, count: names.length })]
          : []),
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
  'Translations replace these files until the next upgrade. Until then, edit the translations, ' +
  'because the site ignores the files that they linked to, such as those in /etc/gridnode'

function findingText(label: string, { text, names, count }: Omit<Finding, 'code'>): string {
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
