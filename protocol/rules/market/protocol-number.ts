// Defines the protocol number, which decides whether two sites trade [PROTOCOL-1], and says which
// of two sites must upgrade.

import { integer, optional } from '../../base/shape.ts'

/** Increases when a site can no longer run jobs with one that lacks a change [PROTOCOL-6]. */
export const protocolNumber = 2

/** [PROTOCOL-2] The key `protocol` of every message, offer and call. */
export const protocolField = optional(integer({ min: 1, max: 1_000_000 }))

export function statedProtocol({ protocol = 1 }: { readonly protocol?: number }): number {
  return protocol
}

export function ownProtocol({ protocol = protocolNumber }: { readonly protocol?: number }): number {
  return protocol
}

export interface ProtocolOfSite {
  readonly site: string
  readonly protocol: number
}

/** Names the site that must upgrade. The sentence has the same meaning at both sites. */
export function upgradeText(one: ProtocolOfSite, other: ProtocolOfSite): string {
  const [older, newer] = one.protocol < other.protocol ? [one, other] : [other, one]
  return (
    `${older.site} must upgrade gridnode: it uses protocol ${older.protocol}, and ` +
    `${newer.site} uses protocol ${newer.protocol}`
  )
}
