// Encodes and decodes the requests that a home sends to the authority of a shared project, and
// their responses [SLICE-1].

import { decode, encode } from '../../protocol/base/encoding.ts'
import {
  amount,
  integer,
  list,
  openRecord,
  optional,
  shaped,
  text,
  unshape,
  type Shaped,
} from '../../protocol/base/shape.ts'
import { projectPattern } from '../../protocol/rules/jobs/users/account-map.ts'
import { datePattern } from '../../protocol/rules/jobs/users/term.ts'
import { userPattern } from '../../protocol/rules/jobs/users/user-note.ts'
import { usagePrefix } from './usage-reports.ts'

const prefix = 'gridnode/project2\n'
const usersMax = 10_000
const responseBytesMax = 1024 * 1024

const requestShape = openRecord({
  project: text({ bytesMax: 63, pattern: projectPattern }),
  /** Maximum cost of the most expensive pending task; 0 requests only the user list. */
  wanted: amount(),
})
const date = text({ bytesMax: 10, pattern: datePattern })
const time = integer({ min: 0, max: Date.UTC(3001, 0) })
const responseShape = openRecord({
  known: integer({ min: 0, max: 1 }),
  people: list(text({ bytesMax: 64, pattern: userPattern }), { max: usersMax }),
  /** Limit per user and period; absent if there is none. */
  each: optional(
    openRecord({
      amount: amount(),
      period: text({ bytesMax: 8, pattern: /^(month|quarter|year)$/ }),
    }),
  ),
  /** Total allowance of the project per period. */
  most: optional(amount()),
  /** Present for a dated allowance. */
  term: optional(
    openRecord({
      start: date,
      end: date,
      from_ms: time,
      until_ms: time,
      removed_ms: optional(time),
    }),
  ),
  slow: optional(integer({ min: 1, max: 1 })),
})
export type ProjectRequest = Shaped<typeof requestShape>
export type ProjectResponse = Shaped<typeof responseShape>

export function isProjectRequest(message: string): boolean {
  return message.startsWith(prefix) || message.startsWith(usagePrefix)
}

/** Queries the authority about a project. `request` sends a payload to the authority. */
export async function queryProject(
  request: (payload: string) => Promise<string>,
  { project, wanted }: { readonly project: string; readonly wanted: bigint },
): Promise<ProjectResponse> {
  const payload = encode({ project, wanted: String(wanted) })
  const response = parseResponse(await request(prefix + payload))
  if (!response) throw new Error('the authority refused the request, or its response is invalid')
  return response
}

function parseResponse(message: string): ProjectResponse | undefined {
  const decoded = decode(message, { bytesMax: responseBytesMax })
  const response = decoded.ok ? shaped(responseShape, decoded.value) : decoded
  return response.ok ? response.value : undefined
}

export function parseProjectRequest(message: string): ProjectRequest | undefined {
  const decoded = decode(message.slice(message.indexOf('\n') + 1), { bytesMax: 1_024 })
  const read = decoded.ok ? shaped(requestShape, decoded.value) : decoded
  return read.ok ? read.value : undefined
}

export function encodeProjectResponse(response: ProjectResponse): string {
  return encode(unshape(response))
}
