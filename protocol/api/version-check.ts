// [VERSION-1] Decides whether a daemon serves one of gridnode's own programs: a command, an agent, a
// command server or the overflow service. Both must have the same major and minor version. Any
// other client of the API, such as a portal, states no version and is always served.

import { streamErrorHeader, versionConflict, versionHeader } from './route-request.ts'

const ownHeaders = [versionHeader, streamErrorHeader, 'x-gridnode-user']

const waitingRoutes = /\/v1\/(batch\/changes|jobs\/\w+\/events)\b/

type Headers = Readonly<Record<string, unknown>>

/** Returns undefined if the daemon serves the request. */
export function versionRefusal(
  { url = '', headers }: { readonly url?: string | undefined; readonly headers: Headers },
  daemon: string,
): { readonly reason: 'other_version' | 'stopping'; readonly detail: string } | undefined {
  const stated = headers[versionHeader]
  const program = typeof stated === 'string' ? stated : undefined
  const isOwnProgram = ownHeaders.some((name) => name in headers)
  const detail = isOwnProgram ? versionConflict({ program, daemon }) : undefined
  if (detail === undefined) return undefined
  // A program that states no version takes an unknown code for a final rejection of its work, but
  // keeps that work through an outage. Only its waits for jobs fail for good, which ends the program.
  const isFinal = program !== undefined || waitingRoutes.test(url)
  return { reason: isFinal ? 'other_version' : 'stopping', detail }
}
