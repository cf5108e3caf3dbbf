// `gridnode overflow on`, `off` and `status`: the choice of automatic overflow [ADMIT-6].

import { mkdirSync } from 'node:fs'
import { userInfo } from 'node:os'
import { dirname, join } from 'node:path'
import {
  choiceFile,
  enrolledFile,
  parseEnrolled,
  readEnrolled,
  readOwner,
  type Enrolled,
  type Owner,
} from '../../../node/overflow/service/opt-in.ts'
import { readStatus, stateTexts } from '../../../node/overflow/service/status.ts'
import { overflowPaths, readSettings } from '../../../node/overflow/settings.ts'
import {
  letsJobsLeave,
  readVerdict,
  verdictText,
} from '../../../node/overflow/setup/self-test/verdict.ts'
import { replaceFile } from '../../../node/system/files.ts'
import type { OptionTable } from '../../base/arguments.ts'
import { printResult, type Context } from '../../base/command.ts'
import { failure, usageFailure } from '../../base/failure.ts'

export const optInOptions: OptionTable = {
  user: { kind: 'list', value: 'NAME', help: 'on, off: for this user (root only)' },
  account: { kind: 'list', value: 'NAME', help: 'on, off: for this Slurm account (root only)' },
}

export const on = (context: Context): Promise<number> => choose(context, 'on')
export const off = (context: Context): Promise<number> => choose(context, 'off')

async function choose(context: Context, choice: 'on' | 'off'): Promise<number> {
  const named = (option: string): string[] =>
    context.args.list(option).flatMap((names) => names.split(','))
  const given = { users: named('user'), accounts: named('account') }
  if (given.users.length + given.accounts.length > 0) return enroll(context, given, choice)
  if (userInfo().uid === 0) throw usageFailure('as root, specify --user NAME or --account NAME')
  const file = join(userInfo().homedir, choiceFile)
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 })
  replaceFile(file, `${choice}\n`, 0o600)
  return printResult(context, { choice }, () =>
    choice === 'on'
      ? 'Automatic overflow is on. Your waiting Slurm jobs may run at other sites, which sends\n' +
        'their files there and spends credits. To keep a job here, add this line to its script:\n' +
        '  #GRID --sites home\n'
      : 'Automatic overflow is off. Jobs that have already been moved continue.\n',
  )
}

async function enroll(context: Context, given: Enrolled, choice: 'on' | 'off'): Promise<number> {
  if (userInfo().uid !== 0 || !readSettings()) {
    throw failure(
      'not_admin',
      "--user and --account require root, on the machine of 'gridnode overflow setup'",
    )
  }
  const notes: string[] = []
  for (const name of given.users) {
    const owner = await readOwner(name)
    if (owner?.name !== name && choice === 'on') throw usageFailure(`unknown user '${name}'`)
    if (owner && owner.choice !== 'unset' && owner.choice !== choice) {
      notes.push(
        `It stays ${owner.choice} for ${name}, because ~${name}/${choiceFile} overrides this list.\n`,
      )
    }
  }
  const before = readEnrolled(overflowPaths.state)
  const changed = (key: keyof Enrolled): string[] =>
    choice === 'on'
      ? [...new Set([...before[key], ...given[key]])]
      : before[key].filter((name) => !given[key].includes(name))
  const after = parseEnrolled(
    { users: changed('users'), accounts: changed('accounts') },
    'invalid name',
  )
  const file = enrolledFile(overflowPaths.state)
  mkdirSync(dirname(file), { recursive: true, mode: 0o755 })
  replaceFile(file, JSON.stringify(after), 0o644)
  const result = { ...after, changed: JSON.stringify(after) !== JSON.stringify(before) }
  return printResult(context, result, () => enrolledText(after) + notes.join(''))
}

export async function status(context: Context): Promise<number> {
  const { uid, username } = userInfo()
  const owner = (await readOwner(uid)) ?? { name: username, choice: 'off' }
  const partition = readSettings()?.partition
  if (partition === undefined) {
    return printResult(
      context,
      { choice: owner.choice },
      () =>
        `Automatic overflow: ${owner.choice === 'unset' ? 'off, unless the administrator has turned it on for you' : owner.choice}\n` +
        'The overflow service is not set up on this machine, so its state is unknown.\n',
    )
  }
  const [enrolled, service, selfTest] = [
    readEnrolled(overflowPaths.state),
    readStatus(),
    readVerdict(),
  ]
  return printResult(
    context,
    { choice: owner.choice, partition, ...enrolled, service, selfTest },
    () =>
      (uid === 0
        ? enrolledText(enrolled)
        : `Automatic overflow: ${choiceText(owner, enrolled)}\n`) +
      `Partition ${partition}: ${stateTexts[service.state]}\n` +
      `Open cores: ${service.openCores}\nForwarded jobs: ${service.proxies}\n` +
      (letsJobsLeave(selfTest) ? '' : `Note: ${verdictText(selfTest)}\n`) +
      service.problems.map((problem) => `Problem: ${problem}\n`).join(''),
  )
}

function choiceText({ name, choice }: Owner, { users, accounts }: Enrolled): string {
  if (choice !== 'unset') return choice
  if (users.includes(name)) return 'on (set by the administrator)'
  return accounts.length > 0 ? `only for jobs of the accounts ${accounts.join(', ')}` : 'off'
}

function enrolledText({ users, accounts }: Enrolled): string {
  return `Automatic overflow for users: ${users.join(', ') || 'none'}\nAutomatic overflow for accounts: ${accounts.join(', ') || 'none'}\n`
}
