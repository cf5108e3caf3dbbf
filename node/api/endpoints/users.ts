// Local API endpoints for the site's users and their keys.

import type { AccountResponse } from '../../../protocol/api/users.ts'
import { parseSiteName } from '../../../protocol/base/ids.ts'
import { isoTime } from '../../../protocol/base/months.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { hex, integer, optional, record, text } from '../../../protocol/base/shape.ts'
import { constraintFields } from '../../../protocol/rules/jobs/constraints.ts'
import { requestBytesMax } from '../../../protocol/rules/jobs/request.ts'
import { keyRequestBytesMax } from '../../../protocol/rules/jobs/users/key-request.ts'
import { loginKeyPrefix } from '../../../protocol/rules/jobs/users/token.ts'
import { userPattern } from '../../../protocol/rules/jobs/users/user-note.ts'
import { callerName, viewerOf } from '../../http/caller.ts'
import { json, noParams, note, query, required, stringParam } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { viewOf } from '../../loop/tables.ts'
import { clock } from '../../system/clock.ts'
import { defaultNotifications, setDefaultNotifications } from '../../users/default-notifications.ts'
import { addLoginKey, handleKeyRequest, tokensOf } from '../../users/key-requests.ts'
import { eraseGuest } from '../../users/remove-user.ts'
import { userSummaries } from '../../users/user-summaries.ts'
import { logAdminAction } from '../admin-log.ts'
import { verifyRequest } from '../request-target.ts'
import { endpoint, isTrusted } from './endpoint.ts'

const user = text({ bytesMax: 64, pattern: userPattern })

export const usersEndpoints = [
  /** Returns the name of the file with which a local login proves a key [NAME-2]. */
  endpoint(
    'POST /v1/people/nonce',
    { socket: 'user', browser: 'none', remote: 'local' },
    json(record({})),
    async ({ users }) => users.nonce(),
  ),

  /** Completes the proof after the client has written the file. */
  endpoint(
    'POST /v1/people',
    { socket: 'user', browser: 'none', remote: 'local' },
    json(record({ nonce: hex({ bytes: 16 }) })),
    async ({ users }, { nonce }) => users.proveByLogin(nonce),
  ),

  /** Returns the account of the logged-in user, including the user's other keys. */
  endpoint(
    'GET /v1/view/account',
    { socket: 'none', browser: 'user', remote: 'none' },
    noParams,
    async ({ users }, _, { viewer }) => ok(await users.account(viewer.user)),
  ),

  /** Revokes a key on a request signed with the browser's own key. A browser cannot add keys. */
  endpoint(
    'POST /v1/view/account',
    { socket: 'none', browser: 'user', remote: 'none' },
    note(requestBytesMax),
    async ({ self: { site }, requests }, params, { viewer }) => {
      const read = verifyRequest(params.note, { site })
      if (!read.ok) return read
      const { verb, key, user: name, keys } = read.value
      const isOwn = key === viewer.key && name === viewer.user
      if (verb !== 'account' || !isOwn || keys?.remove === undefined || keys.add !== undefined) {
        return refused('malformed', 'expected a request to revoke a key, signed by this browser')
      }
      const response = await requests.requestFrom(viewer, { site, note: params.note, args: {} })
      if (!response.ok) return response
      return response.value.kind === 'value'
        ? ok(response.value.value as AccountResponse)
        : refused('internal', 'unexpected response from the daemon')
    },
  ),

  endpoint(
    'GET /v1/view/tokens',
    { socket: 'none', browser: 'user', remote: 'none' },
    noParams,
    async (node, _, { viewer }) =>
      ok({
        tokens: tokensOf(node, viewer.user),
        address: node.gateway.address(),
        acceptsRemote: node.gateway.isEnabled,
      }),
  ),

  /** Manages a token or stores vouch notes, on a key request of the browser's own key [TOKEN-5]. */
  endpoint(
    'POST /v1/view/tokens',
    { socket: 'none', browser: 'user', remote: 'none' },
    note(keyRequestBytesMax),
    async (node, params, caller) =>
      handleKeyRequest(node, params.note, {
        isAdmin: caller.viewer.isAdmin,
        key: caller.viewer.key,
        browser: caller.viewer,
        log: (_, args) => logAdminAction(node.loop, callerName(caller), args),
      }),
  ),

  /** Returns the user's default notification settings. */
  endpoint(
    'GET /v1/view/notices',
    { socket: 'none', browser: 'user', remote: 'none' },
    noParams,
    async ({ directory, self, mailDomains }, _, { viewer }) =>
      ok({
        ...defaultNotifications(directory, viewer.user),
        isSent: self.notifiesOwners === true,
        domains: mailDomains(),
      }),
  ),

  /** Sets the defaults for jobs submitted from now on. */
  endpoint(
    'POST /v1/view/notices',
    { socket: 'none', browser: 'user', remote: 'none' },
    json(record({ notify: constraintFields.notify, notify_to: constraintFields.notify_to })),
    async ({ directory, mailDomains }, params, { viewer }) => {
      const done = setDefaultNotifications(directory, viewer.user, params, mailDomains())
      return done.ok ? ok(undefined) : refused('malformed', done.refusal)
    },
  ),

  endpoint(
    'GET /v1/people',
    { socket: 'admin', browser: 'none', remote: 'admin' },
    query({ user: stringParam }),
    async ({ users }, params) => ok(users.list(params.user)),
  ),

  endpoint(
    'GET /v1/view/users',
    { socket: 'admin', browser: 'admin', remote: 'admin' },
    noParams,
    async ({ tables, self }) => ok(userSummaries({ self, view: viewOf(tables), now: clock.now() })),
  ),

  endpoint(
    'GET /v1/view/user',
    { socket: 'admin', browser: 'admin', remote: 'admin' },
    query({
      name: required('with a user name', (name) => (userPattern.test(name) ? name : undefined)),
    }),
    async (node, { name }) =>
      ok({ ...(await node.users.account(name)), tokens: tokensOf(node, name) }),
  ),

  /** `key` is a user key in hexadecimal, a login key (`gnk1.`) or an SSH public key line. */
  endpoint(
    'POST /v1/people/bind',
    {
      socket: 'admin',
      browser: 'none',
      remote: 'admin',
      log: ({ user, key }) => ['people', 'bind', user, key.slice(0, 40)],
    },
    json(record({ user, key: text({ bytesMax: 8_192 }) })),
    async (node, { user, key }) => {
      if (!key.startsWith(loginKeyPrefix)) return node.users.bind(user, key)
      const added = await addLoginKey(node, key, { user, isAdmin: false, addedBy: undefined })
      if (!added.ok) return added
      const { about, untilEpochMs } = added.value
      const until = untilEpochMs ? ` until ${isoTime(untilEpochMs).slice(0, 10)}` : ''
      return ok({ detail: `${about || 'the machine'} is logged in as ${user}${until}` })
    },
  ),

  /** Adds or revokes a remote login or a token, on a signed key request [LOGIN-1] [TOKEN-2]. */
  endpoint(
    'POST /v1/keys',
    { socket: 'user', browser: 'none', remote: 'user' },
    note(keyRequestBytesMax),
    async (node, params, caller) =>
      handleKeyRequest(node, params.note, {
        isAdmin: isTrusted(caller),
        key: viewerOf(caller)?.key,
        browser: undefined,
        log: (who, args) => logAdminAction(node.loop, who, args),
      }),
  ),

  /** `cancel` = 1 also cancels the user's open jobs. */
  endpoint(
    'POST /v1/people/forget',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ user, cancel }) => ['people', 'forget', ...(cancel === 1 ? ['--cancel'] : []), user],
    },
    json(record({ user, cancel: optional(integer({ min: 0, max: 1 })) })),
    async ({ users }, params) => users.remove(params.user, { cancels: params.cancel === 1 }),
  ),

  endpoint(
    'POST /v1/people/erase',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      // The admin log must not link the name to its pseudonym.
      log: () => ['people', 'erase'],
    },
    json(record({ user: text({ bytesMax: 128 }) })),
    async (node, { user: name }) => {
      const [login = '', home = node.self.site, ...more] = name.split('@')
      if (!userPattern.test(login) || !parseSiteName(home) || more.length > 0) {
        return refused('malformed', `expected USER or USER@SITE, got ${JSON.stringify(name)}`)
      }
      if (home !== node.self.site) return eraseGuest(node, name)
      const done = await node.users.erase(login)
      if (!done.ok && done.refusal.reason !== 'not_found') return done
      // These reports also have the users of the cluster who never used gridnode.
      const hadGain = await node.gain.erase(login)
      const hadStays = node.stays.erase(login)
      return !done.ok && (hadGain || hadStays) ? ok({ detail: `erased ${login}` }) : done
    },
  ),
]
