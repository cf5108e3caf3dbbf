// Forwards a user's signed request to the job's home at another site, and searches the members for
// that home [ASK-1].

import type { AskArgs, AskBody, AskResponse } from '../../protocol/api/requests.ts'
import { parseSiteName, type SiteName } from '../../protocol/base/ids.ts'
import { ok, type Outcome } from '../../protocol/base/outcome.ts'
import { noMemberText } from '../../protocol/machine/links/directory.ts'
import { mayBeReachable, type LinkContext } from '../../protocol/machine/links/reach.ts'
import { apiStatus, refused, type ApiReason, type ApiRefusal, type Reply } from '../http/refusal.ts'
import type { Loop } from '../loop/loop.ts'
import { get, viewOf } from '../loop/tables.ts'
import type { Network } from '../net/interface.ts'
import { jobRequestPrefix } from '../serving.ts'
import { clock } from '../system/clock.ts'
import { messageOf } from '../system/failure.ts'
import { inParallel } from '../system/parallel.ts'

interface SiteParts {
  readonly self: LinkContext['self']
  readonly loop: Loop
}

interface ForwardingParts extends SiteParts {
  readonly network: Pick<Network, 'request' | 'peersUp'>
}

export const requestTimeoutMs = 30_000
const locateTimeoutMs = 5_000
const locateConcurrency = 8
const locateMax = 256
/** Lower than `locateMax`, because each of these sites needs a new connection. */
const locateFarMax = 32

/** Forwards a request to the site that it names. */
export async function forwardToHome(
  parts: ForwardingParts,
  { site, note, args }: AskBody,
): Reply<AskResponse> {
  const home = checkReachable(parts, site)
  if (!home.ok) return home
  const to = home.value
  const response = await forward(parts, to, { note, args }, requestTimeoutMs)
  // `unproven` would make the command prove its login here, which the other site ignores.
  return response.ok || response.refusal.reason !== 'unproven'
    ? response
    : refused(
        'no_proof',
        `${to} does not know your key; prove it with an SSH key registered there: gridnode ` +
          `account claim @${to} --ssh FILE`,
      )
}

/** Sends a `locate` request to the members, a few at a time and connected ones first. */
export async function searchMembers(parts: ForwardingParts, note: string): Reply<AskResponse> {
  const members = [...(parts.loop.tables.get('members')?.keys() ?? [])] as SiteName[]
  const others = members.filter((site) => site !== parts.self.site)
  const up = parts.network.peersUp()
  const far: SiteName[] = []
  for (const site of others) {
    if (far.length === locateFarMax) break
    if (!up.includes(site) && isReachable(parts, site)) far.push(site)
  }
  const sites = [...up.slice(0, locateMax), ...far]
  let found: AskResponse | undefined
  await inParallel(sites, locateConcurrency, async (site) => {
    if (found) return
    const response = await forward(parts, site, { note, args: {} }, locateTimeoutMs)
    if (response.ok) found = response.value
  })
  const queried = sites.length
  if (found) return ok(found)
  const skipped =
    queried < others.length ? `; ${others.length - queried} other sites were not queried` : ''
  return refused(
    'not_found',
    `no job of yours with that id was found here or at the ${queried} sites queried${skipped}; use ` +
      'JOB@SITE to query its home directly',
  )
}

async function forward(
  parts: ForwardingParts,
  to: SiteName,
  incoming: { note: string; args: AskArgs },
  timeoutMs: number,
): Reply<AskResponse> {
  try {
    const text = jobRequestPrefix + JSON.stringify(incoming)
    const response: unknown = JSON.parse(await parts.network.request(to, text, { timeoutMs }))
    return parseResponse(to, response)
  } catch (error) {
    return refused('peer_down', `${to} did not respond: ${messageOf(error)}`)
  }
}

/** Validates the response of another site, which is untrusted input. */
function parseResponse(from: SiteName, response: unknown): Outcome<AskResponse, ApiRefusal> {
  const result = (response ?? {}) as {
    ok?: unknown
    value?: AskResponse
    refusal?: { reason?: unknown; detail?: unknown }
  }
  if (result.ok === true && result.value?.kind === 'value') return ok(result.value)
  if (result.ok === true && result.value?.kind === 'bytes') return ok(result.value)
  const { reason, detail } = result.refusal ?? {}
  const isKnown = typeof reason === 'string' && Object.hasOwn(apiStatus, reason)
  if (!isKnown || typeof detail !== 'string')
    return refused('peer_down', `invalid response from ${from}`)
  return refused(reason as ApiReason, detail.slice(0, 1_000))
}

/** Checks that a request can be forwarded to another site. */
export function checkReachable(parts: SiteParts, site: string): Outcome<SiteName, ApiRefusal> {
  const to = parseSiteName(site)
  if (!to || !get(parts.loop.tables, 'members', to)) {
    return refused('not_found', noMemberText(viewOf(parts.loop.tables), site))
  }
  if (!isReachable(parts, to)) {
    return refused('peer_down', `${to} is not connected; try again later`)
  }
  return ok(to)
}

function isReachable({ self, loop }: SiteParts, site: SiteName): boolean {
  return mayBeReachable({ view: viewOf(loop.tables), self, now: clock.now() }, site)
}
