// Local API endpoints for projects and their spending. Administrators see all projects, and other
// users those of which they are members. If `console.job_visibility` is "none", a member sees the project's
// allocation and only their own part of its spending [NAME-7].

import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import { payerNames, projectName } from '../../../protocol/machine/model/payers.ts'
import { readCaller } from '../../../protocol/rules/jobs/users/caller.ts'
import type { Caller } from '../../http/caller.ts'
import { query, stringParam } from '../../http/params.ts'
import { refused, type ApiRefusal } from '../../http/refusal.ts'
import { viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { projectHomes, projectRows } from '../../users/project-rows.ts'
import { provenName, seesOnlyOwn } from '../../views/jobs/visibility.ts'
import { projectUsage } from '../ledger/project-usage.ts'
import type { Services } from '../services.ts'
import { endpoint, readerOf } from './endpoint.ts'

interface VisibleProjects {
  readonly projects: readonly string[]
  /** Set if the spending of other users is hidden. */
  readonly onlyUser?: string
}

export const projectEndpoints = [
  endpoint(
    'GET /v1/projects',
    { socket: 'user', browser: 'user', remote: 'user' },
    query({ name: stringParam }),
    async (node, { name }, caller) => {
      const visible = await visibleProjects(node, caller, name)
      if (!visible.ok) return visible
      return ok(projectRows(accountingOf(node), visible.value))
    },
  ),

  /** Without `month`, reports the current period of the project's allocation. */
  endpoint(
    'GET /v1/projects/homes',
    { socket: 'user', browser: 'user', remote: 'user' },
    query({ name: stringParam, month: stringParam }),
    async (node, { name = '', month }, caller) => {
      if (month !== undefined && !/^\d{4}-(0[1-9]|1[0-2])$/.test(month)) {
        return refused('malformed', 'expected a month such as 2026-03')
      }
      const visible = await visibleProjects(node, caller, name)
      if (!visible.ok) return visible
      const { projects, onlyUser } = visible.value
      const [project] = projects
      if (project === undefined) {
        return refused('not_found', `this site has no project ${name}`)
      }
      const homes = projectHomes(accountingOf(node), { project, month, onlyUser })
      const usage = await projectUsage(node, { project, months: homes.months, onlyUser })
      return ok({ ...homes, usage, ...(onlyUser !== undefined && { onlyUser }) })
    },
  ),
]

export function accountingOf({ self, tables }: Services): Parameters<typeof projectRows>[0] {
  return { self, view: viewOf(tables), now: clock.now() }
}

/** With `name`, returns at most that project, and refuses a user who is not one of its members. */
export async function visibleProjects(
  node: Services,
  caller: Exclude<Caller, { via: 'anonymous' }>,
  name: string | undefined,
): Promise<Outcome<VisibleProjects, ApiRefusal>> {
  const context = accountingOf(node)
  const all =
    name === undefined
      ? payerNames(context, 'project').toSorted()
      : [projectName(context, name) ?? []].flat()
  if (caller.via === 'socket' ? caller.isAdmin : caller.viewer.isAdmin) return ok({ projects: all })
  const user = verifiedUser(node, caller)
  if (user === '') return refused('unproven', 'run gridnode account to prove your key')
  const [project] = all
  const refusal =
    name !== undefined && project && (await node.users.checkMembership({ user, project }))
  if (refusal) return refusal
  const projects = name === undefined ? (await node.users.projectsOf(user)).toSorted() : all
  return ok({ projects, ...(seesOnlyOwn(readerOf(node, caller)) && { onlyUser: user }) })
}

/** Returns '' if the request is unsigned, or if its key is not registered. */
function verifiedUser({ tables }: Services, caller: Exclude<Caller, { via: 'anonymous' }>): string {
  if (caller.via !== 'socket') return caller.viewer.user
  const { signed } = caller
  const signer =
    signed && readCaller(signed.header, { target: signed.target, nowMs: clock.systemNow() })
  return signer ? provenName(tables, { ...signer, isAdmin: false, others: 'none' }) : ''
}
