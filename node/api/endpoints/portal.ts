// The stable endpoints that exist only for programs [API-2]. The other stable endpoints are shared
// with the command line.

import { ok } from '../../../protocol/base/outcome.ts'
import { record } from '../../../protocol/base/shape.ts'
import { tokenBalance } from '../../../protocol/machine/home/users/token-budgets.ts'
import { manifestBytesMax } from '../../../protocol/rules/jobs/manifest.ts'
import type { AllowedCaller } from '../../http/caller.ts'
import type { Call, Endpoint } from '../../http/endpoint.ts'
import { openApiDocument, withServers, type OpenApiDocument } from '../../http/openapi/document.ts'
import { operations } from '../../http/openapi/operations.ts'
import { treeRequestShape } from '../../http/openapi/script-request.ts'
import { json, noParams } from '../../http/params.ts'
import { get, viewOf } from '../../loop/tables.ts'
import { jobDetail } from '../../views/jobs/job-view.ts'
import { bearerOf, signFor } from '../bearer.ts'
import type { Services } from '../services.ts'
import { inputTreeOf, storeInputTree } from '../submit/input-trees.ts'
import { uploaderOf } from '../uploads.ts'
import { endpoint, ofJob } from './endpoint.ts'
import { listTasks, taskQuery } from './jobs.ts'

const control = (verb: 'hold' | 'release') =>
  ofJob(async (node, job, _, caller: Call<AllowedCaller<'none', 'none', 'submit'>>) => {
    const bearer = bearerOf(caller)
    if (!bearer.ok) return bearer
    const note = signFor(node, bearer.value, { verb, job: job.id })
    const done = await node.requests.requestFrom(caller.viewer, {
      site: node.self.site,
      note,
      args: {},
    })
    return done.ok ? ok(jobDetail(node.tables, get(node.tables, 'jobs', job.id) ?? job)) : done
  })

export const portalEndpoints = [
  endpoint(
    'GET /v1/jobs/:id/tasks',
    { socket: 'user', browser: 'user', remote: 'read', stable: operations.listTasks },
    taskQuery,
    listTasks,
  ),

  endpoint(
    'POST /v1/jobs/:id/hold',
    { socket: 'none', browser: 'none', remote: 'submit', stable: operations.holdJob },
    json(record({})),
    control('hold'),
  ),

  endpoint(
    'POST /v1/jobs/:id/release',
    { socket: 'none', browser: 'none', remote: 'submit', stable: operations.releaseJob },
    json(record({})),
    control('release'),
  ),

  endpoint(
    'POST /v1/trees',
    { socket: 'user', browser: 'user', remote: 'submit', stable: operations.createTree },
    json(treeRequestShape, manifestBytesMax),
    async ({ uploads }, { files, directories = [] }, caller) => {
      const tree = inputTreeOf({
        files: files.map((file) => ({ ...file, executable: file.executable === true ? 1 : 0 })),
        directories,
      })
      return tree.ok ? storeInputTree(uploads, uploaderOf(caller), tree.value) : tree
    },
  ),

  endpoint(
    'GET /v1/account',
    { socket: 'none', browser: 'user', remote: 'read', stable: operations.getAccount },
    noParams,
    async ({ users, tables }, _, { viewer }) => {
      const account = await users.account(viewer.user)
      const balance = viewer.token && tokenBalance(viewOf(tables), viewer.key)
      if (!balance) return ok(account)
      const {
        token: { name, scope, budget },
        spent,
        held,
        left,
        openJobs,
      } = balance
      const token = {
        name,
        scope,
        budget: String(budget),
        spent: String(spent),
        held: String(held),
        left: String(left),
        openJobs,
        untilEpochMs: get(tables, 'keys', viewer.key)?.untilEpochMs ?? 0,
      }
      // A token does not learn of the user's machines and other tokens.
      return ok({ ...account, keys: [], token })
    },
  ),
]

/** @param table returns the entire endpoint table, which includes this entry */
export function openApiEndpoint(
  table: () => readonly Endpoint<Services>[],
): Endpoint<Services, 'GET /v1/openapi.json'> {
  let document: OpenApiDocument | undefined
  return endpoint(
    'GET /v1/openapi.json',
    { socket: 'user', browser: 'public', remote: 'public', stable: operations.getOpenApi },
    noParams,
    async ({ gateway }) => {
      document ??= openApiDocument(table())
      return ok(withServers(document, gateway.isEnabled ? gateway.address().addresses : []))
    },
  )
}
