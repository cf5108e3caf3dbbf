// Selects the listening addresses that a site advertises to other sites. Public addresses come
// first. Private ones follow, because a member may be on the same private network. Loopback
// addresses are useless to other machines and are advertised only if there are no others.

import { BlockList } from 'node:net'

const loopback = new BlockList()
loopback.addSubnet('127.0.0.0', 8, 'ipv4')
loopback.addAddress('::1', 'ipv6')

/** Ranges that are reachable only from the same network (RFC 1918, 3927, 4193, 4291, 6598). */
const privateRanges = new BlockList()
for (const [net, bits] of [
  ['10.0.0.0', 8],
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
  ['100.64.0.0', 10],
  ['169.254.0.0', 16],
] as const)
  privateRanges.addSubnet(net, bits, 'ipv4')
for (const [net, bits] of [
  ['fc00::', 7],
  ['fe80::', 10],
] as const) {
  privateRanges.addSubnet(net, bits, 'ipv6')
}

function isIn(list: BlockList, address: string): boolean {
  const [, kind = '', host = ''] = address.split('/')
  if (kind !== 'ip4' && kind !== 'ip6') return false
  return list.check(host, kind === 'ip4' ? 'ipv4' : 'ipv6')
}

/** Returns whether the address is reachable only from the same machine. */
export function isLoopback(address: string): boolean {
  return isIn(loopback, address)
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
    ...external.filter((address) => !isIn(privateRanges, address)),
    ...external.filter((address) => isIn(privateRanges, address)),
  ]
}
