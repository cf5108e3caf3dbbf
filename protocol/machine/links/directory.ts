// Compares what two sites know of the members and their offers, and sends what the other lacks. In
// a large federation each exchange covers one page of names, so its cost does not grow
// [DIRECTORY-4].
//
// Invariant: the pages together cover all names that there are or may be.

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

/** Sites after `after`, up to and with `until`, by name; '' stands for no bound. */
export type Page = Pick<MessageOf<'summary'>, 'after' | 'until'>

const offersPerMessageBytes = limits.messageBytes / 2

export const everySite: Page = { after: '', until: '' }

/** All members by name. */
export function rosterOf(view: View<CoreTables>): readonly SiteName[] {
  return view.get('roster', 'own') ?? sortedNames(view)
}

/** Builds the sorted list of names, which is then kept up to date. */
export function openRoster(view: View<CoreTables>): void {
  view.put('roster', 'own', sortedNames(view))
}

/** Adds a new member, whose record must be there. */
export function enterRoster(view: View<CoreTables>, site: SiteName): void {
  const names = view.get('roster', 'own')
  if (names) view.put('roster', 'own', names.toSpliced(placeBehind(names, site), 0, site))
}

function sortedNames(view: View<CoreTables>): SiteName[] {
  return [...view.entries('members')].map(([site]) => site as SiteName).sort(compareBytes)
}

/** How many of the sorted `names` come before `site` or are `site`. */
function placeBehind(names: readonly SiteName[], site: string): number {
  let [low, high] = [0, names.length]
  while (low < high) {
    const middle = (low + high) >> 1
    if (compareBytes(names[middle]!, site) <= 0) low = middle + 1
    else high = middle
  }
  return low
}

/** The index of a member among the sorted names. */
export function placeOf(view: View<CoreTables>, site: SiteName): number {
  return placeBehind(rosterOf(view), site) - 1
}

/** The members on a page, by name. */
export function namesOn(view: View<CoreTables>, { after, until }: Page): readonly SiteName[] {
  const names = rosterOf(view)
  const first = after === '' ? 0 : placeBehind(names, after)
  return names.slice(first, until === '' ? names.length : placeBehind(names, until))
}

/** The first member after `site`, in a circle, that is linked and that `fits`. */
export function nextUp(
  view: View<CoreTables>,
  site: string,
  fits: (name: SiteName) => boolean,
): SiteName | undefined {
  const names = rosterOf(view)
  const first = placeBehind(names, site)
  for (let step = 0; step < names.length; step++) {
    const name = names[(first + step) % names.length]!
    if (view.get('links', name) && fits(name)) return name
  }
  return undefined
}

/** [DIRECTORY-4] Page `number` of the members. After the last page comes the first again. */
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

/** The sequence numbers of the offers that we hold, sorted by site. */
export function offerSummary(
  view: View<CoreTables>,
  page: Page,
): { site: SiteName; sequence: number }[] {
  return namesOn(view, page).flatMap((site) => {
    const kept = view.get('offers', site)
    return kept ? [{ site, sequence: kept.offer.sequence }] : []
  })
}

/** Sends `to` the offers of the page that it lacks, in messages of bounded size. */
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
    const kept = turn.view.get('offers', site)
    if (!kept || kept.expiresEpochMs <= turn.now) continue
    if ((theirs.get(site) ?? 0) >= kept.offer.sequence) continue
    if (bytes + kept.note.length > offersPerMessageBytes) flush()
    notes.push(kept.note)
    bytes += kept.note.length
  }
  flush()
}

/** One hash over the members on a page, with their keys. */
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

/** The message for a name that is no member, with the member that may be meant. */
export function noMemberText(view: View<CoreTables>, site: string): string {
  const near = nearest(site, rosterOf(view))
  return (
    `${site} is not a site of this federation; ` +
    (near === undefined ? 'see gridnode peers' : `did you mean ${near}?`)
  )
}

/** The key with which a member signs offers, calls, bids and statements. */
export function verifierOf(view: View<CoreTables>, site: SiteName): Verifier | undefined {
  const member = view.get('ledgerMembers', site)
  const publicKey = member && fromHex(member.keys.statement)
  if (!member || !publicKey) return undefined
  return { name: statementSignerName(site, member.epoch), publicKey }
}
