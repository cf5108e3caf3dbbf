// Exchanges the module lists of sites, which are too large for offers [PLATFORM-3]. An offer has the
// digest of the list, and a site that lacks this list requests it.
//
// Requests need no timer: every further offer of the site repeats one that had no response.

import type { SiteName } from '../../base/ids.ts'
import { digestOf } from '../../rules/jobs/platform/module-list.ts'
import type { MessageOf } from '../model/messages.ts'
import { count, isUp, send, type Turn } from '../model/turn.ts'
import { reach } from './reach.ts'

const retryMs = 10_000
/** The total size of the stored lists. Beyond half of it, lists are requested only for a job. */
const storedLengthMax = 64 * 1024 * 1024

/** Requests the list of a linked site before any job needs it, so that none waits for it. */
export function prefetchModules(turn: Turn, site: SiteName): void {
  if (!isUp(turn, site) || !isDue(turn, site)) return
  const isWanted = turn.view.get('moduleLists', site) !== undefined
  if (isWanted || storedLength(turn) < storedLengthMax >> 1) requestModules(turn, site)
}

/** If the site is not linked, the request is sent once it is. */
export function requestModules(turn: Turn, site: SiteName): void {
  if (!isDue(turn, site)) return
  const { view, now } = turn
  const isLinked = reach(turn, site)
  const digest = isLinked ? view.get('offers', site)?.offer.platform?.modules : undefined
  const { modules } = view.get('moduleLists', site) ?? {}
  view.put('moduleLists', site, {
    ...(modules && { modules }),
    ...(digest && { requested: digest }),
    requestedEpochMs: now,
  })
  send(turn, site, { kind: 'modules_wanted' })
}

export function onModulesWanted(turn: Turn, from: SiteName): void {
  const modules = turn.view.get('capacity', 'own')?.platform?.modules
  if (modules) send(turn, from, { kind: 'modules', ...modules })
}

export function onModules(turn: Turn, from: SiteName, message: MessageOf<'modules'>): void {
  const { view } = turn
  const { digest, separators, loaded, lines } = message
  const known = view.get('moduleLists', from)
  if (known?.requested !== digest || digestOf(message) !== digest) {
    return count(turn, 'module_list_ignored')
  }
  const modules = { digest, separators, loaded, lines }
  view.put('moduleLists', from, { modules, requestedEpochMs: known.requestedEpochMs })
  evictOldest(turn)
}

function isDue({ view, self, now }: Turn, site: SiteName): boolean {
  const digest = view.get('offers', site)?.offer.platform?.modules
  const known = view.get('moduleLists', site)
  if (digest === undefined || site === self.site || known?.modules?.digest === digest) return false
  return known?.requested !== digest || Math.abs(now - known.requestedEpochMs) >= retryMs
}

function storedLength({ view }: Turn): number {
  let length = 0
  for (const [, { modules }] of view.entries('moduleLists')) length += modules?.lines.length ?? 0
  return length
}

function evictOldest(turn: Turn): void {
  let excess = storedLength(turn) - storedLengthMax
  if (excess <= 0) return
  const all = [...turn.view.entries('moduleLists')]
  all.sort(([, a], [, b]) => a.requestedEpochMs - b.requestedEpochMs)
  for (const [site, { modules }] of all) {
    if (excess <= 0) return
    excess -= modules?.lines.length ?? 0
    turn.view.remove('moduleLists', site)
  }
}
