// Selects the listening addresses that a site advertises to other sites. Public addresses come
// first. Private ones follow, because a member may be on the same private network. Loopback
// addresses are useless to other machines and are advertised only if there are no others.

import ipaddr from 'ipaddr.js'

/** Ranges that are reachable only from the same network (RFC 1918, 3927, 4193, 4291, 6598). */
const privateRanges = new Set(['private', 'carrierGradeNat', 'linkLocal', 'uniqueLocal'])

function rangeOf(address: string): string {
  const [, kind, host = ''] = address.split('/')
  const isIp = (kind === 'ip4' || kind === 'ip6') && ipaddr.isValid(host)
  return isIp ? ipaddr.process(host).range() : ''
}

/** Returns whether the address is reachable only from the same machine. */
export function isLoopback(address: string): boolean {
  return rangeOf(address) === 'loopback'
}

/**
 * Returns the addresses to advertise, in order of preference.
 *
 * @param listening multiaddrs without wildcards
 */
export function advertisedAddresses(listening: readonly string[]): readonly string[] {
  const all = [...new Set(listening)]
  const external = all.filter((address) => !isLoopback(address))
  if (external.length === 0) return all
  return [
    ...external.filter((address) => !privateRanges.has(rangeOf(address))),
    ...external.filter((address) => privateRanges.has(rangeOf(address))),
  ]
}
