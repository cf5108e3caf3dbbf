// Generates docs/reference/api.md from the endpoint table of the local API.

import type { BrowserAccess, RemoteAccess, SocketAccess } from '../../../node/http/caller.ts'
import { apiStatus } from '../../../node/http/refusal.ts'
import { endpoints } from '../../../node/api/endpoints/table.ts'
import { routeMeanings } from './api-meanings.ts'
import { block, code, page, table } from './markdown.ts'

const socketLevels: Readonly<Record<SocketAccess, string>> = {
  user: 'Clients of `node.sock` and `admin.sock`.',
  admin: 'Clients of `admin.sock`, or of `node.sock` if it is not shared with other accounts.',
  none: 'None.',
}

const browserLevels: Readonly<Record<BrowserAccess, string>> = {
  public: 'All browsers; no login is required.',
  login: 'Users, auditors and administrators.',
  user: 'Users and administrators.',
  auditor: 'Auditors and administrators.',
  admin: 'Administrators.',
  none: 'None.',
}

const remoteLevels: Readonly<Record<RemoteAccess, string>> = {
  public: 'All clients; no login or token is required.',
  read: 'All logins, and tokens of scope `read`, `submit` or `all`.',
  submit: 'All logins, and tokens of scope `submit` or `all`.',
  user: 'All logins, but no tokens.',
  allocations: "Administrators' logins, and tokens of scope `allocations`.",
  admin: "Administrators' logins.",
  local: "None, because the route names a path or an account on the daemon's machine.",
  none: 'None.',
}

export function apiPage(): string {
  const rows = endpoints.filter(({ path }) => !path.startsWith('/v1/view/')).map((endpoint) => {
    const { method, path, access, parameters, bodyKeys } = endpoint
    const route = `${method} ${path}`
    const meaning = routeMeanings[route] ?? endpoint.stable?.summary
    if (meaning === undefined) throw new Error(`${route} has no description in api-meanings.ts`)
    const names = [...parameters, ...bodyKeys].map(code).join(', ')
    return [code(route), access.socket, access.browser, access.remote, names, meaning]
  })
  const statuses = [...Map.groupBy(Object.entries(apiStatus), ([, status]) => status)]
    .toSorted(([a], [b]) => a - b)
  return page([
    '# Local API',
    'The daemon serves HTTP on Unix sockets in its data directory. The command line uses this ' +
      'API. For portals, see the [HTTP API for programs](http-api.md). Routes, parameters and JSON keys remain compatible in later ' +
      'versions. `npm run docs` generates this page from the source code.',
    block(['curl --unix-socket /srv/gridnode/node.sock http://localhost/v1/offers']),
    [
      '- `GET` takes its parameters in the query string, and `POST` as keys of a JSON body. ' +
        '`:id` is a job number, a job ID, or a unique prefix of at least four digits.',
      '- Responses are JSON. Streams have one JSON value per line, and files are sent as raw ' +
        'bytes. Amounts are strings in microcredits, and times are milliseconds since the Unix ' +
        'epoch. The source code defines the response types in `protocol/api/`.',
      '- Routes under `/v1/view/` serve the web console and are not listed.',
    ].join('\n'),
    '## Access',
    'Each route has one access level for the sockets, one for browsers, which connect to the ' +
      'web console, and one for [remote commands and programs](../user/remote.md).',
    table(['listener', 'level', 'allowed callers'], [
      ...Object.entries(socketLevels).map((level) => ['socket', ...level]),
      ...Object.entries(browserLevels).map((level) => ['browser', ...level]),
      ...Object.entries(remoteLevels).map((level) => ['remote', ...level]),
    ]),
    'A request that submits or modifies a job must be signed with a user key; see ' +
      "[formats](formats.md). On a shared `node.sock`, reading a job's logs and results also " +
      "requires the header `x-gridnode-caller`, signed by the job's owner or an operator. " +
      "`console.job_visibility` sets how much of other users' jobs is visible. The " +
      'metrics listener serves none of these routes.',
    '## Routes',
    table(['route', 'socket', 'browser', 'remote', 'parameters', 'description'], rows),
    '## Errors',
    'An error response has the body `{"error":{"code":"...","message":"..."}}`.',
    table(['status', 'codes'], statuses.map(([status, all]) =>
      [String(status), all.map(([name]) => code(name)).join(', ')])),
  ])
}
