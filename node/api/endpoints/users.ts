// The endpoints of the local API for the people of the site and their keys.

import { ok } from '../../../protocol/base/outcome.ts'
import { hex, integer, optional, record, text } from '../../../protocol/base/shape.ts'
import { constraintFields } from '../../../protocol/rules/jobs/constraints.ts'
import { readRequest, requestBytesMax } from '../../../protocol/rules/jobs/request.ts'
import { userPattern } from '../../../protocol/rules/jobs/users/user-note.ts'
import type {
  AccountResponse,
  ForgetResponse,
  NonceResponse,
  NoticesResponse,
  ProjectRow,
  UserRow,
} from '../../http/api/users.ts'
import { json, noParams, note, query, stringParam } from '../../http/params.ts'
import { refused, type Reply } from '../../http/refusal.ts'
import { requestReasons } from '../../loop/refusals.ts'
import { clock } from '../../system/clock.ts'
import { constraintNotices, usualNotices } from '../../users/default-notifications.ts'
import { eraseUser } from '../../users/remove-user.ts'
import { endpoint } from './endpoint.ts'

type Done = { readonly detail: string }

const user = text({ bytesMax: 64, pattern: userPattern })

export const usersEndpoints = [
  /** The name of a file by which the login of this machine proves a key [NAME-2]. */
  endpoint(
    'POST /v1/people/nonce',
    { socket: 'user', browser: 'none' },
    json(record({})),
    async ({ people }): Reply<NonceResponse> => people.nonce(),
  ),

  /** The file is written. */
  endpoint(
    'POST /v1/people',
    { socket: 'user', browser: 'none' },
    json(record({ nonce: hex({ bytes: 16 }) })),
    async ({ people }, { nonce }): Reply<Done> => people.proveByLogin(nonce),
  ),

  /** Who the browser speaks for, and by which other keys. */
  endpoint(
    'GET /v1/view/account',
    { socket: 'none', browser: 'user' },
    noParams,
    async ({ people }, _, { viewer }): Reply<AccountResponse> =>
      ok(await people.account(viewer.user)),
  ),

  /** Takes a key back, signed by the browser's own. A browser lets no further keys in. */
  endpoint(
    'POST /v1/view/account',
    { socket: 'none', browser: 'user' },
    note(requestBytesMax),
    async ({ self: { site }, requests }, asked, { viewer }): Reply<AccountResponse> => {
      const read = readRequest(asked.note, { site, from: site, nowMs: clock.now() })
      if (!read.ok) return refused(requestReasons[read.refusal.reason], read.refusal.detail)
      const { verb, key, user: name, keys } = read.value
      const isOwn = key === viewer.key && name === viewer.user
      if (verb !== 'account' || !isOwn || keys?.remove === undefined || keys.add !== undefined) {
        return refused('malformed', 'expected a key to take back, signed by this browser')
      }
      const answer = await requests.ask({ site, note: asked.note, args: {} }, false)
      if (!answer.ok) return answer
      return answer.value.kind === 'value'
        ? ok(answer.value.value as AccountResponse)
        : refused('internal', 'the node gave an answer that does not fit')
    },
  ),

  /** Of what the person is told for all jobs. */
  endpoint(
    'GET /v1/view/notices',
    { socket: 'none', browser: 'user' },
    noParams,
    async ({ directory, self, mailDomains }, _, { viewer }): Reply<NoticesResponse> =>
      ok({
        ...usualNotices(directory, viewer.user),
        isSent: self.tellsOwners === true,
        domains: mailDomains(),
      }),
  ),

  /** Counts for the jobs that are handed in from now on. */
  endpoint(
    'POST /v1/view/notices',
    { socket: 'none', browser: 'user' },
    json(record({ notify: constraintFields.notify, notify_to: constraintFields.notify_to })),
    async ({ directory, mailDomains }, asked, { viewer }): Reply<undefined> => {
      const done = constraintNotices(directory, viewer.user, asked, mailDomains())
      return done.ok ? ok(undefined) : refused('malformed', done.refusal)
    },
  ),

  endpoint(
    'GET /v1/people',
    { socket: 'admin', browser: 'none' },
    query({ user: stringParam }),
    async ({ people }, asked): Reply<readonly UserRow[]> => ok(people.list(asked.user)),
  ),

  endpoint(
    'GET /v1/projects',
    { socket: 'admin', browser: 'none' },
    query({ name: stringParam }),
    async ({ people }, { name }): Reply<readonly ProjectRow[]> => ok(people.projects(name)),
  ),

  /** `key`: a user's in hexadecimal, or the line of an SSH key. */
  endpoint(
    'POST /v1/people/bind',
    {
      socket: 'admin',
      browser: 'none',
      log: ({ user, key }) => ['people', 'bind', user, key.slice(0, 40)],
    },
    json(record({ user, key: text({ bytesMax: 8_192 }) })),
    async ({ people }, asked): Reply<Done> => people.bind(asked.user, asked.key),
  ),

  /** `cancel`: 1 also cancels the user's open jobs. */
  endpoint(
    'POST /v1/people/forget',
    {
      socket: 'admin',
      browser: 'none',
      log: ({ user, cancel }) => ['people', 'forget', ...(cancel === 1 ? ['--cancel'] : []), user],
    },
    json(record({ user, cancel: optional(integer({ min: 0, max: 1 })) })),
    async ({ people }, asked): Reply<ForgetResponse> =>
      people.forget(asked.user, { cancels: asked.cancel === 1 }),
  ),

  endpoint(
    'POST /v1/people/erase',
    {
      socket: 'admin',
      browser: 'none',
      // The admin log must not link the name to its pseudonym.
      log: () => ['people', 'erase'],
    },
    json(record({ user })),
    async (node, asked): Reply<Done> => eraseUser(node, asked.user),
  ),
]
