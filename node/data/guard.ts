// Decides which origins and addresses a daemon may connect to on behalf of a job [DATA-7].
// The functions are pure. Anything that cannot be parsed is denied.

import { isIPv4, isIPv6 } from 'node:net'
import ipaddr, { type IPv6 } from 'ipaddr.js'
import type { AddressPolicy } from './interface.ts'

const globalUnicast = ['0.0.0.0/0', '2000::/3']
/** Not in IANA's registry of special addresses: the platform services of Azure, and the 6bone. */
const special = ['168.63.129.16', '3ffe::/16']

/**
 * Returns the entry of `from` that covers a URL. With `public`, the addresses must still be checked.
 * The URL parser has already converted literal addresses in any notation to the standard one.
 */
export function originAccess(url: URL, { from }: AddressPolicy): 'exact' | 'public' | 'denied' {
  if (url.protocol !== 'https:' && url.protocol !== 'http:') return 'denied'
  if (listsOrigin(from, url)) return 'exact'
  const isPublic = from.includes('public') && url.protocol === 'https:' && url.port === ''
  return isPublic ? 'public' : 'denied'
}

export function listsOrigin(origins: readonly string[], url: URL): boolean {
  return origins.some((origin) => URL.parse(origin)?.origin === url.origin)
}

/** @param excluded networks in CIDR notation or single addresses: `data.deny` and this machine's */
export function isPublicAddress(address: string, excluded: readonly string[]): boolean {
  const value = parseAddress(address)
  if (value === undefined || !excluded.every(parseNetwork)) return false
  const target = forwardingTarget(value)
  const range = (target.isIPv4MappedAddress() ? target.toIPv4Address() : target).range()
  const isDenied = [target, value].some((one) => contains([...special, ...excluded], one))
  return range === 'unicast' && contains(globalUnicast, target) && !isDenied
}

/** Returns true if `address` is in `network`, and false if either is invalid. */
export function isInNetwork(address: string, network: string): boolean {
  const value = parseAddress(address)
  return value !== undefined && contains([network], value)
}

/** A gateway forwards NAT64 and 6to4 addresses to the IPv4 address that they contain. */
function forwardingTarget(address: IPv6): IPv6 {
  const ipv4At = (start: number): IPv6 =>
    new ipaddr.IPv4(address.toByteArray().slice(start, start + 4)).toIPv4MappedAddress()
  if (contains(['64:ff9b::/96'], address)) return ipv4At(12)
  return address.range() === '6to4' ? ipv4At(2) : address
}

function contains(networks: readonly string[], address: IPv6): boolean {
  return networks.map(parseNetwork).some((network) => network && address.match(network))
}

/** Accepts CIDR notation and single addresses. */
function parseNetwork(text: string): [base: IPv6, prefixBits: number] | undefined {
  const [, address = '', length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const base = parseAddress(address)
  const prefixBits = length === undefined ? 128 : Number(length) + (isIPv4(address) ? 96 : 0)
  return base === undefined || prefixBits > 128 ? undefined : [base, prefixBits]
}

/** Returns an IPv4 address in its mapped form, so that a network covers both notations. */
function parseAddress(text: string): IPv6 | undefined {
  if (isIPv4(text)) return ipaddr.IPv4.parse(text).toIPv4MappedAddress()
  // The URL parser rejects zones, and rewrites ::a.b.c.d, which ipaddr.js would read as mapped.
  const url = isIPv6(text) ? URL.parse(`http://[${text}]`) : null
  return url ? ipaddr.IPv6.parse(url.hostname.slice(1, -1)) : undefined
}
