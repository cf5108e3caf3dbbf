// `gridnode users`: lists the users whose keys the site knows, for its administrator.

import type { ForgetResponse, UserRow } from '../../node/http/api/users.ts'
import type { Command, Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { readKeyFile } from '../base/key-file.ts'
import { day, jsonText, plural, printable, table } from '../base/output.ts'

export const users: Command = {
  usage: ['[options] [NAME]', 'bind NAME KEY', 'remove [--cancel] NAME', 'erase NAME'],
  about:
    'Lists the people whose keys this site knows. People prove their keys by the login of the ' +
    "machine, so there is nothing to do for most of them. 'bind' names a key for somebody " +
    "without a login here: a user key as 'gridnode account' shows it, or the .pub file of an " +
    "SSH key. 'remove' takes back all keys of a name, because the person has left or the name " +
    'has a new owner: nobody but operators controls its jobs then. It lists the open jobs, and ' +
    "holds those that a project pays for. 'erase' also deletes the user's ended jobs and " +
    'replaces the name in reports by a pseudonym. It cannot be undone.',
  renamedSubcommands: { remove: 'forget' },
  options: {
    cancel: { kind: 'flag', help: "with remove: cancel the user's open jobs" },
  },
  examples: [
    ['gridnode users', 'who is known here'],
    ['gridnode users bind bob bob.pub', 'let this SSH key vouch for bob'],
    ['gridnode users remove --cancel eve', 'eve has left: revoke her keys and cancel her jobs'],
  ],
  run: runUsers,
}

async function runUsers(context: Context): Promise<number> {
  const [verb, name, key, ...more] = context.args.words
  if (more.length > 0 || (context.args.flag('cancel') && verb !== 'forget')) throw wrongUsage()
  if (verb === 'bind') {
    if (name === undefined || key === undefined) throw wrongUsage()
    const text = /^[0-9a-f]{64}$/.test(key) ? key : readKeyFile(context.terminal, key)
    return say(context, '/v1/people/bind', { user: name, key: text })
  }
  if (verb === 'forget' || verb === 'erase') {
    if (name === undefined || key !== undefined) throw wrongUsage()
    return verb === 'forget'
      ? forget(context, name)
      : say(context, '/v1/people/erase', { user: name })
  }
  if (name !== undefined) throw wrongUsage()
  return list(context, verb)
}

function wrongUsage() {
  return usageFailure(
    'expected: gridnode users [NAME], users bind NAME KEY, ' +
      'users remove [--cancel] NAME, or users erase NAME',
  )
}

async function say(context: Context, path: string, body: object): Promise<number> {
  const done = await context.client().post<{ readonly detail: string }>(path, body)
  await context.terminal.out.write(context.json ? jsonText(done) : `${done.detail}\n`)
  return exitCodes.done
}

async function forget(context: Context, user: string): Promise<number> {
  const { terminal, style, json, args } = context
  const done = await context.client().post<Partial<ForgetResponse>>('/v1/people/forget', {
    user,
    ...(args.flag('cancel') && { cancel: 1 }),
  })
  await terminal.out.write(json ? jsonText(done) : `${done.detail}\n`)
  const { openJobs = [], openJobsTotal = 0, cancelled } = done
  if (json || openJobsTotal === 0) return exitCodes.done
  const count = plural(openJobsTotal, 'open job')
  await terminal.out.write(
    table(
      [{ title: 'JOB' }, { title: 'NAME', shrinkTo: 8 }, { title: 'STATE' }, { title: 'PROJECT' }],
      openJobs.map(({ job, name, state, project = '-' }) => [job, printable(name), state, project]),
      { width: terminal.out.columns(), style },
    ) +
      (cancelled
        ? `cancelled ${count}\n`
        : `${user} has ${count}; to cancel: ` +
          `${context.suggest('cancel', '--operator', '--user', user)}\n`),
  )
  return exitCodes.done
}

async function list(context: Context, user: string | undefined): Promise<number> {
  const { terminal, style, json } = context
  const found = await context.client().get<readonly UserRow[]>('/v1/people', { user })
  if (json) await terminal.out.write(jsonText(found))
  else if (found.length === 0) {
    await terminal.out.write(`no keys of ${user === undefined ? 'anybody' : user} are known yet\n`)
  } else {
    await terminal.out.write(
      table(
        [
          { title: 'NAME', shrinkTo: 8 },
          { title: 'ACCOUNT', align: 'right' },
          { title: 'KEY' },
          { title: 'HOW' },
          { title: 'SINCE' },
          { title: 'NOTE', shrinkTo: 10 },
        ],
        found.flatMap((user) =>
          user.keys.map((one, at) => [
            at === 0 ? user.user : '',
            at === 0 ? String(user.account ?? '-') : '',
            one.key.slice(0, 8),
            one.isSsh ? 'SSH key' : one.how,
            day(one.sinceEpochMs),
            printable(one.about) || '-',
          ]),
        ),
        { width: terminal.out.columns(), style },
      ),
    )
  }
  return exitCodes.done
}
