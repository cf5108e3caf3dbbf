// `gridnode job alter --assign`: lets other users enter the machines of a rental [ASSIGN-1].

import { jobLabel } from '../../protocol/api/shown-state.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { rangesSize, rangesValues, takeRanges } from '../../protocol/base/ranges.ts'
import { plural } from '../../protocol/base/units.ts'
import { signAssignment } from '../../protocol/rules/jobs/users/assignment.ts'
import { userPattern } from '../../protocol/rules/jobs/users/user-note.ts'
import { printResult, sharedOptions, type Context } from '../base/command.ts'
import { usageFailure } from '../base/failure.ts'
import { itemTable, printable } from '../base/output.ts'
import { openUser } from '../base/user-key.ts'
import { requestValue, withHome } from './job-home.ts'
import { homeByUniqueName } from './job-lookup.ts'
import { taskRanges } from './task-rows.ts'

const allowedOptions = ['assign', 'shared-account', 'operator', ...Object.keys(sharedOptions)]

export async function runAssign(context: Context): Promise<number> {
  const { args, terminal } = context
  const other = args.given.find(({ name }) => !allowedOptions.includes(name))
  if (other) throw usageFailure(`--assign cannot be combined with --${other.name}`)
  if (args.words.length !== 1) {
    throw usageFailure('expected one rental; separate the users of --assign with commas')
  }
  const users = parseUsers(args.list('assign').join(','))
  const isOperator = args.flag('operator')
  const {
    job,
    site,
    detail,
    name: { tasks },
  } = await homeByUniqueName(context, args.words[0], { isOperator })
  const machines = taskRanges(tasks ?? detail.taskNumbers)
  if (users.length > rangesSize(machines)) {
    throw usageFailure(
      `--assign: got ${users.length} users for ${plural(rangesSize(machines), 'machine')}`,
    )
  }
  const { name: user, signer } = openUser(terminal)
  const terms = {
    user,
    key: toHex(signer.key.publicKey),
    home: (site || (await context.client().call('GET /v1/info')).site) as SiteName,
    job,
    shared_account: Number(args.flag('shared-account')),
  }
  const assignments = [...rangesValues(takeRanges(machines, users.length).taken)].map((task, at) =>
    signAssignment({ ...terms, task, assignee: users[at]! }, signer),
  )
  const params = { assignments, ...(tasks !== undefined && { tasks }) }
  const request = { site, job, verb: 'alter', isOperator, params } as const
  const response = await requestValue(context, request)
  const rows = response.job.rental?.assignments ?? []
  const table = itemTable(context, rows, [
    { title: 'MACHINE', cell: ({ task }) => `${task}` },
    { title: 'USER', cell: (row) => row.user },
    rows.some(({ isUnknown }) => isUnknown) && {
      title: 'NOTE',
      cell: ({ isUnknown }) => (isUnknown ? 'has not used this site yet; check the name' : ''),
    },
  ])
  return printResult(
    context,
    { job, detail: response.detail, sites: [], now: response.job },
    () =>
      `job ${jobLabel(withHome(response.job, site))} ${printable(response.detail)}\n${rows.length > 0 ? table : ''}`,
  )
}

/** White space separates names too, so that the content of a class list can be passed as it is. */
function parseUsers(text: string): string[] {
  if (text === 'none') return []
  const users = text.split(/[\s,]+/).filter((word) => word !== '')
  const invalid = users.find((user) => user === 'none' || !userPattern.test(user))
  if (users.length > 0 && invalid === undefined) return users
  throw usageFailure(
    `--assign: expected user names such as ada,bob, or only none, got '${invalid ?? text}'`,
  )
}
