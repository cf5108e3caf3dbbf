// Chooses the addresses that a site tells other sites: those on which it listens. Public addresses
// come first. Private ones follow, because a member may be in the same private network. Loopback
// addresses are useless to other machines; they are told only if there are no others.

import { BlockList } from 'node:net'

const loopback = new BlockList()
loopback.addSubnet('127.0.0.0', 8, 'ipv4')
loopback.addAddress('::1', 'ipv6')

/** Reached only from the same network (RFC 1918, 3927, 4193, 4291, 6598). */
const nearby = new BlockList()
for (const [net, bits] of [
  ['10.0.0.0', 8],
  ['172.16.0.0', 12],
  ['192.168.0.0', 16],
  ['100.64.0.0', 10],
  ['169.254.0.0', 16],
] as const)
  nearby.addSubnet(net, bits, 'ipv4')
for (const [net, bits] of [
  ['fc00::', 7],
  ['fe80::', 10],
] as const) {
  nearby.addSubnet(net, bits, 'ipv6')
}

function isIn(list: BlockList, address: string): boolean {
  const [, kind = '', host = ''] = address.split('/')
  if (kind !== 'ip4' && kind !== 'ip6') return false
  return list.check(host, kind === 'ip4' ? 'ipv4' : 'ipv6')
}

/** Whether only programs of the same machine can use the address. */
export function isLoopback(address: string): boolean {
  return isIn(loopback, address)
}

/** @param listening multiaddrs without wildcards */
export function toldAddresses(listening: readonly string[]): readonly string[] {
  const all = [...new Set(listening)]
  const outside = all.filter((address) => !isLoopback(address))
  if (outside.length === 0) return all
  return [
    ...outside.filter((address) => !isIn(nearby, address)),
    ...outside.filter((address) => isIn(nearby, address)),
  ]
}
