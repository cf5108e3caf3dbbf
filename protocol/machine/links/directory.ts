// Compares two sites' views of the members and their offers, and sends what the other site is
// missing. In a large federation each exchange covers one page of names, so its cost stays constant
// [DIRECTORY-4].
//
// Invariant: the pages together cover all possible names.

import { fromHex, sha256Hex } from '../../base/crypto.ts'
import { compareBytes, type Hash, type SiteName } from '../../base/ids.ts'
import { limits } from '../../base/limits.ts'
import { nearest } from '../../base/nearest.ts'
import type { Verifier } from '../../base/note.ts'
import type { View } from '../../base/tables.ts'
import { statementSignerName } from '../../rules/ledger/statement.ts'
import type { MessageOf } from '../model/messages.ts'
import type { CoreTables } from '../model/tables.ts'
import { send, type Turn } from '../model/turn.ts'

/** Site names after `after`, up to and including `until`. '' means unbounded. */
export type Page = Pick<MessageOf<'summary'>, 'after' | 'until'>

const offersPerMessageBytes = limits.messageBytes / 2

export const everySite: Page = { after: '', until: '' }

/** Returns all members, sorted by name. */
export function rosterOf(view: View<CoreTables>): readonly SiteName[] {
  return view.get('roster', 'own') ?? sortedNames(view)
}

/** Builds the sorted list of names, which is then maintained incrementally. */
export function openRoster(view: View<CoreTables>): void {
  view.put('roster', 'own', sortedNames(view))
}

/** Adds a new member. Its record must already exist. */
export function enterRoster(view: View<CoreTables>, site: SiteName): void {
  const names = view.get('roster', 'own')
  if (names) view.put('roster', 'own', names.toSpliced(upperBound(names, site), 0, site))
}

function sortedNames(view: View<CoreTables>): SiteName[] {
  return [...view.entries('members')].map(([site]) => site as SiteName).sort(compareBytes)
}

/** Returns how many of the sorted `names` are less than or equal to `site`. */
function upperBound(names: readonly SiteName[], site: string): number {
  let [low, high] = [0, names.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (compareBytes(names[middle]!, site) <= 0) low = middle + 1
    else high = middle
  }
  return low
}

/** Returns the index of a member in the sorted list of names. */
export function rosterIndexOf(view: View<CoreTables>, site: SiteName): number {
  return upperBound(rosterOf(view), site) - 1
}

/** Returns the members on a page, sorted by name. */
export function namesOn(view: View<CoreTables>, { after, until }: Page): readonly SiteName[] {
  const names = rosterOf(view)
  const first = after === '' ? 0 : upperBound(names, after)
  return names.slice(first, until === '' ? names.length : upperBound(names, until))
}

/** Returns the first linked member after `site` that satisfies `fits`, wrapping around. */
export function nextUp(
  view: View<CoreTables>,
  site: string,
  fits: (name: SiteName) => boolean,
): SiteName | undefined {
  const names = rosterOf(view)
  const first = upperBound(names, site)
  for (let step = 0; step < names.length; step++) {
    const name = names[(first + step) % names.length]!
    if (view.get('links', name) && fits(name)) return name
  }
  return undefined
}

/** [DIRECTORY-4] Returns page `number` of the members, wrapping around after the last page. */
export function pageOf(view: View<CoreTables>, number: number): Page {
  const names = rosterOf(view)
  const pages = Math.ceil(names.length / limits.sitesPerPage)
  if (pages <= 1) return everySite
  const at = number % pages
  return {
    after: at === 0 ? '' : names[at * limits.sitesPerPage - 1]!,
    until: at === pages - 1 ? '' : names[(at + 1) * limits.sitesPerPage - 1]!,
  }
}

/** Returns the sequence number of the site's latest known offer, whatever its protocol number. */
export function offerSequenceOf(view: View<CoreTables>, site: SiteName): number | undefined {
  return view.get('offers', site)?.offer.sequence ?? view.get('otherProtocols', site)?.sequence
}

/** Returns the sequence numbers of the cached offers, sorted by site. */
export function offerSummary(
  view: View<CoreTables>,
  page: Page,
): { site: SiteName; sequence: number }[] {
  return namesOn(view, page).flatMap((site) => {
    const sequence = offerSequenceOf(view, site)
    return sequence === undefined ? [] : [{ site, sequence }]
  })
}

/** Sends `to` the offers on the page that it is missing, in messages of bounded size. */
export function answerSummary(turn: Turn, to: SiteName, message: MessageOf<'summary'>): void {
  const theirs = new Map(message.offers.map(({ site, sequence }) => [site, sequence]))
  let notes: string[] = []
  let bytes = 0
  const flush = (): void => {
    if (notes.length > 0) send(turn, to, { kind: 'offers', notes })
    notes = []
    bytes = 0
  }
  for (const site of namesOn(turn.view, message)) {
    const cached = turn.view.get('offers', site)
    if (!cached || cached.expiresEpochMs <= turn.now) continue
    if ((theirs.get(site) ?? 0) >= cached.offer.sequence) continue
    if (bytes + cached.note.length > offersPerMessageBytes) flush()
    notes.push(cached.note)
    bytes += cached.note.length
  }
  flush()
}

/** Returns a hash of the members on a page and their keys. */
export function membersDigest(view: View<CoreTables>, page: Page): Hash {
  return sha256Hex(
    namesOn(view, page)
      .map((site) => {
        const member = view.get('ledgerMembers', site)
        return `${site} ${member?.genesis} ${member?.keys.statement}`
      })
      .join('\n'),
  )
}

/** Returns the error message for an unknown site name, with a suggestion if one is close. */
export function noMemberText(view: View<CoreTables>, site: string): string {
  const near = nearest(site, rosterOf(view))
  return (
    `${site} is not a member of this federation; ` +
    (near === undefined ? "run 'gridnode sites peers'" : `did you mean ${near}?`)
  )
}

/** Returns the key with which a member signs offers, calls, bids and statements. */
export function verifierOf(view: View<CoreTables>, site: SiteName): Verifier | undefined {
  const member = view.get('ledgerMembers', site)
  const publicKey = member && fromHex(member.keys.statement)
  if (!member || !publicKey) return undefined
  return { name: statementSignerName(site, member.epoch), publicKey }
}
