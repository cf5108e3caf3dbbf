// Local API endpoints for sign-on, logout, and the login links that an administrator issues.

import { linkSecondsDefault, linkSecondsMax } from '../../../protocol/api/sign-on.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { hex, integer, oneOf, optional, record, text } from '../../../protocol/base/shape.ts'
import { formatDuration } from '../../../protocol/base/units.ts'
import { auditSecondsMax } from '../../../protocol/rules/jobs/users/login.ts'
import { userPattern } from '../../../protocol/rules/jobs/users/user-note.ts'
import { callerName, viewerOf } from '../../http/caller.ts'
import { json, noParams } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { endpoint } from './endpoint.ts'

const accessSecondsDefault = 30 * 86_400

export const signOnEndpoints = [
  endpoint(
    'GET /v1/sign-on',
    { socket: 'none', browser: 'public', remote: 'none' },
    noParams,
    async ({ signOn }) => ok(signOn.info()),
  ),

  /** `again` = 1 follows a logout or a refusal: the provider must ask for credentials. */
  endpoint(
    'POST /v1/sign-on/start',
    { socket: 'none', browser: 'public', remote: 'none' },
    json(record({ again: optional(integer({ min: 0, max: 1 })) })),
    async ({ signOn }, { again }) => signOn.start(again === 1),
  ),

  endpoint(
    'POST /v1/sign-on/finish',
    { socket: 'none', browser: 'public', remote: 'none' },
    json(record({ attempt: text({ bytesMax: 100 }), response: text({ bytesMax: 8_192 }) })),
    async ({ signOn }, { attempt, response }) => signOn.finish(attempt, response),
  ),

  /** Logs out the calling browser, in all of its tabs. */
  endpoint(
    'POST /v1/session/end',
    { socket: 'none', browser: 'login', remote: 'none' },
    json(record({})),
    async ({ logins }, _, { viewer }) => logins.end(viewer),
  ),

  endpoint(
    'POST /v1/links',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ user, role, valid_s = linkSecondsDefault }) => [
        'users',
        'link',
        user,
        '--valid',
        formatDuration(valid_s),
        ...(role === 'auditor' ? ['--auditor'] : []),
      ],
    },
    json(
      record({
        user: text({ bytesMax: 64, pattern: userPattern }),
        role: oneOf('user', 'auditor'),
        valid_s: optional(integer({ min: 60, max: linkSecondsMax })),
        access_s: optional(integer({ min: 60, max: auditSecondsMax })),
      }),
    ),
    async ({ logins }, { user, role, valid_s, access_s }, caller) => {
      if (role === 'user' && access_s !== undefined) {
        return refused(
          'malformed',
          "access_s applies only to auditors; a user's is console.session_lifetime",
        )
      }
      const access = role === 'auditor' && { accessSeconds: access_s ?? accessSecondsDefault }
      const fields = { user, role, issuedBy: callerName(caller), ...access }
      const viewer = viewerOf(caller)
      const issuer = viewer && { user: viewer.user, key: viewer.key }
      return logins.issueLink(fields, valid_s ?? linkSecondsDefault, issuer)
    },
  ),

  endpoint(
    'GET /v1/links',
    { socket: 'admin', browser: 'admin', remote: 'admin' },
    noParams,
    async ({ logins }) => ok(logins.links.list()),
  ),

  endpoint(
    'POST /v1/links/revoke',
    {
      socket: 'admin',
      browser: 'admin',
      remote: 'admin',
      log: ({ id }) => ['users', 'unlink', id],
    },
    json(record({ id: hex({ bytes: 4 }) })),
    async ({ logins }, { id }) => {
      const [link] = logins.links.revoke((one) => one.id === id)
      return link
        ? ok({ detail: `revoked the login link of ${link.user}` })
        : refused(
            'not_found',
            `no open login link has the id ${id}; to end the login from a used link, revoke ` +
              "the browser's key or run gridnode users remove",
          )
    },
  ),
]
