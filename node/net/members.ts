// The members of the federation, by site name and by libp2p identity, with their addresses. A
// member with an unusable key, and an address that cannot be read, are left out with a warning.
// They do not affect other members.

import type { PeerId } from '@libp2p/interface'
import { multiaddr, type Multiaddr } from '@multiformats/multiaddr'
import { toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { messageOf } from '../system/failure.ts'
import type { LogLevel, Member } from './interface.ts'
import { peerIdOfKey } from './keys.ts'

export interface Known {
  readonly site: SiteName
  readonly peerId: PeerId
  /** The peer id as text, the key of every table here. */
  readonly id: string
  /** Multiaddrs that end in this member's `/p2p`, so a dial fails if another peer answers. */
  readonly addresses: readonly Multiaddr[]
  /** The site is linked only while there is something to send. */
  readonly onDemand: boolean
}

export interface Members {
  bySite(site: SiteName): Known | undefined
  byId(id: string): Known | undefined
  all(): Iterable<Known>
  /** Replaces the list. Returns the members that are gone or have another key now. */
  replace(members: readonly Member[]): { readonly gone: Known[] }
}

type Log = (level: LogLevel, text: string, fields: Record<string, unknown>) => void

/** The multiaddr with the peer id. @throws when the text is no multiaddr */
export function addressOf(text: string, peerId: PeerId): Multiaddr {
  const plain = text.replace(/\/p2p\/[^/]+$/, '')
  return multiaddr(plain).encapsulate(`/p2p/${peerId.toString()}`)
}

function knownOf(member: Member, log: Log): Known | undefined {
  try {
    const peerId = peerIdOfKey(member.networkKey)
    const addresses: Multiaddr[] = []
    for (const text of member.addresses) {
      try {
        addresses.push(addressOf(text, peerId))
      } catch (error) {
        const reason = messageOf(error)
        log('warn', 'left out an address that is no multiaddr', { site: member.site, text, reason })
      }
    }
    const { site, onDemand = false } = member
    return { site, peerId, id: peerId.toString(), addresses, onDemand }
  } catch (error) {
    const reason = messageOf(error)
    log('warn', 'left out a member whose network key is not usable', { site: member.site, reason })
    return undefined
  }
}

export function openMembers(self: { site: SiteName; id: string }, log: Log): Members {
  let sites = new Map<SiteName, Known>()
  let ids = new Map<string, Known>()
  /** What each entry was made from. Keys and addresses are slow to parse, and few ever change. */
  let made = new Map<SiteName, string>()
  return {
    bySite: (site) => sites.get(site),
    byId: (id) => ids.get(id),
    all: () => sites.values(),
    replace(members) {
      const before = sites
      sites = new Map()
      ids = new Map()
      const madeBefore = made
      made = new Map()
      for (const member of members) {
        const { site, networkKey, addresses, onDemand = false } = member
        const from = [toHex(networkKey), onDemand, ...addresses].join(' ')
        made.set(site, from)
        const kept = madeBefore.get(site) === from ? before.get(site) : undefined
        const known = kept ?? knownOf(member, log)
        if (!known || known.site === self.site || known.id === self.id) continue
        if (sites.has(known.site) || ids.has(known.id)) {
          log('warn', 'left out a second member of the same name or key', { site: known.site })
          continue
        }
        sites.set(known.site, known)
        ids.set(known.id, known)
      }
      return { gone: [...before.values()].filter((old) => sites.get(old.site)?.id !== old.id) }
    },
  }
}
