// docs/reference/api.md: the routes of the local API, from the endpoint table.

import { apiStatus } from '../../../node/http/refusal.ts'
import { endpoints } from '../../../node/local/endpoints/table.ts'
import { routeMeanings } from './api-meanings.ts'
import { block, code, page, table } from './markdown.ts'

export function apiPage(): string {
  const rows = endpoints.filter(({ path }) => !path.startsWith('/v1/view/')).map((endpoint) => {
    const { method, path, role, parameters, bodyKeys } = endpoint
    const route = `${method} ${path}`
    const meaning = routeMeanings[route]
    if (meaning === undefined) throw new Error(`${route} needs a line in api-meanings.ts`)
    return [code(route), role, [...parameters, ...bodyKeys].map(code).join(', '), meaning]
  })
  const statuses = [...Map.groupBy(Object.entries(apiStatus), ([, status]) => status)]
    .toSorted(([a], [b]) => a - b)
  return page([
    '# Local API',
    'The daemon serves HTTP on Unix sockets in its data directory. The command line uses this ' +
      'API, and portals can too. Routes, parameters and JSON keys keep their meaning in later ' +
      'versions. `npm run docs` makes this page from the program.',
    block(['curl --unix-socket /srv/gridnode/node.sock http://localhost/v1/offers']),
    [
      '- Routes with the role `user` are served on `node.sock` and `admin.sock`, those with the ' +
        'role `admin` only on `admin.sock`.',
      '- A request that submits or changes a job is signed with the key of a user; see ' +
        "[formats](formats.md). On `node.sock` of a shared site, a job's logs and results " +
        'also require the header `x-gridnode-caller`, signed by its owner or an operator.',
      '- Parameters of `GET` are in the query, those of `POST` are keys of a JSON body. `:id` is ' +
        'a job id or a unique prefix of at least four digits.',
      '- Responses are JSON, one JSON value a line for streams, or bytes for files. Their types ' +
        'are in `node/http/api/`. Amounts are strings of microcredits, and times are ' +
        'milliseconds since 1970.',
      '- Routes under `/v1/view/` serve the pages of the web console and are not listed.',
    ].join('\n'),
    '## Routes',
    table(['route', 'role', 'parameters', 'meaning'], rows),
    '## Errors',
    'The body of an error is `{"error":{"code":"...","message":"..."}}`.',
    table(['status', 'codes'], statuses.map(([status, all]) =>
      [String(status), all.map(([name]) => code(name)).join(', ')])),
  ])
}
