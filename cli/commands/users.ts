// `gridnode users`: lets the administrator list the site's users and manage their keys.

import type { Done } from '../../protocol/api/routes.ts'
import { jobLabel } from '../../protocol/api/shown-state.ts'
import { plural } from '../../protocol/base/units.ts'
import { loginKeyPrefix } from '../../protocol/rules/jobs/users/token.ts'
import { printResult, type Command, type Context } from '../base/command.ts'
import { exitCodes, usageFailure } from '../base/failure.ts'
import { readKeyFile } from '../base/key-file.ts'
import { day, itemTable } from '../base/output.ts'
import { issueLink, listLinks } from './login-links.ts'

export const users: Command = {
  usage: [
    '[options] [NAME]',
    'bind NAME KEY',
    'remove [--cancel] NAME',
    'erase NAME[@SITE]',
    'link [--auditor] [--valid TIME] [--for TIME] NAME',
    'links',
    'unlink ID',
  ],
  about:
    'Lists the users whose keys are registered at this site. Keys are normally registered ' +
    "automatically through the user's login on this machine. 'bind' registers a key for a user " +
    "without a local login; KEY is the gnk1.… that 'gridnode login' printed, a user key as " +
    "shown by 'gridnode account', or the .pub file of an SSH key. " +
    "'remove' revokes all keys and tokens of a user who has left or whose name was " +
    "reassigned; only operators can then control the user's jobs. It lists the unfinished jobs " +
    "and holds those that are charged to a project. 'erase' also deletes the user's finished " +
    'jobs and replaces the name with a pseudonym in reports. It cannot be undone. ' +
    "'link' issues a single-use login link to the web console that stays valid for days. " +
    "'links' lists the open links, and 'unlink' revokes one.",
  renamedSubcommands: { remove: 'forget' },
  options: {
    cancel: { kind: 'flag', help: "remove: also cancel the user's unfinished jobs" },
    auditor: { kind: 'flag', help: 'link: grant access to accounting data, but no jobs' },
    valid: {
      kind: 'value',
      value: 'TIME',
      help: 'link: time within which it must be opened (default: 7d)',
    },
    for: {
      kind: 'value',
      value: 'TIME',
      help: "link: duration of an auditor's access (default: 30d; at most 12h without HTTPS)",
    },
  },
  examples: [
    ['gridnode users', 'list the users and their keys'],
    ['gridnode users bind bob bob.pub', 'allow this SSH key to authorize keys for bob'],
    ['gridnode users link bob', 'issue a login link for a user without a shell'],
    ['gridnode users link carol --auditor --for 30d', 'give an auditor access for 30 days'],
    ['gridnode users remove --cancel eve', "revoke eve's keys and cancel her jobs"],
  ],
  run: runUsers,
}

async function runUsers(context: Context): Promise<number> {
  const [action, name, key, ...more] = context.args.words
  if (more.length > 0 || (context.args.flag('cancel') && action !== 'forget')) throw invalidUsage()
  if (action === 'link' && name !== undefined && key === undefined) return issueLink(context, name)
  const { args } = context
  if (args.flag('auditor') || (args.value('valid') ?? args.value('for')) !== undefined) {
    throw usageFailure('--auditor, --valid and --for require gridnode users link NAME')
  }
  if (action === 'links' && name === undefined) return listLinks(context)
  if (action === 'link' || action === 'unlink') {
    if (name === undefined || key !== undefined) throw invalidUsage()
    return printDone(
      context,
      await context.client().call('POST /v1/links/revoke', { body: { id: name } }),
    )
  }
  if (action === 'bind') {
    if (name === undefined || key === undefined) throw invalidUsage()
    const isKey = /^[0-9a-f]{64}$/.test(key) || key.startsWith(loginKeyPrefix)
    const text = isKey ? key : readKeyFile(context.terminal, key)
    return printDone(
      context,
      await context.client().call('POST /v1/people/bind', { body: { user: name, key: text } }),
    )
  }
  if (action === 'forget' || action === 'erase') {
    if (name === undefined || key !== undefined) throw invalidUsage()
    return action === 'forget'
      ? removeUser(context, name)
      : printDone(
          context,
          await context.client().call('POST /v1/people/erase', { body: { user: name } }),
        )
  }
  if (name !== undefined) throw invalidUsage()
  return list(context, action)
}

function invalidUsage() {
  return usageFailure(
    'expected: gridnode users [NAME], users bind NAME KEY, ' +
      'users remove [--cancel] NAME, users erase NAME, users link NAME, users links, or ' +
      'users unlink ID',
  )
}

async function printDone(context: Context, done: Done): Promise<number> {
  return printResult(context, done, () => `${done.detail}\n`)
}

async function removeUser(context: Context, user: string): Promise<number> {
  const { terminal, json, args } = context
  const done = await context.client().call('POST /v1/people/forget', {
    body: { user, ...(args.flag('cancel') && { cancel: 1 }) },
  })
  await printResult(context, done, () => `${done.detail}\n`)
  const { openJobs, openJobsTotal, cancelled } = done
  if (json || openJobsTotal === 0) return exitCodes.done
  const count = plural(openJobsTotal, 'unfinished job')
  await terminal.out.write(
    itemTable(context, openJobs, [
      { title: 'JOB', cell: jobLabel },
      { title: 'NAME', shrinkTo: 8, cell: ({ name }) => name },
      { title: 'STATE', cell: ({ state }) => state },
      { title: 'PROJECT', cell: ({ project = '-' }) => project },
    ]) +
      (cancelled
        ? `cancelled ${count}\n`
        : `${user} has ${count}; to cancel: ` +
          `${context.suggest('cancel', '--operator', '--user', user)}\n`),
  )
  return exitCodes.done
}

async function list(context: Context, user: string | undefined): Promise<number> {
  const found = await context.client().call('GET /v1/people', { query: { user } })
  const keys = found.flatMap((owner) =>
    owner.keys.map((key, at) => ({ ...key, owner: at === 0 ? owner : undefined })),
  )
  return printResult(context, found, () =>
    found.length === 0
      ? `no keys are registered${user === undefined ? '' : ` for ${user}`}\n`
      : itemTable(context, keys, [
          { title: 'NAME', shrinkTo: 8, cell: ({ owner }) => owner?.user ?? '' },
          {
            title: 'ACCOUNT',
            align: 'right',
            cell: ({ owner }) => (owner ? String(owner.account ?? '-') : ''),
          },
          { title: 'KEY', cell: (row) => row.key.slice(0, 8) },
          { title: 'HOW', cell: (row) => (row.isSsh ? 'SSH key' : row.how) },
          { title: 'SINCE', cell: (row) => day(row.sinceEpochMs) },
          { title: 'NOTE', shrinkTo: 10, cell: (row) => row.about || '-' },
        ]),
  )
}
