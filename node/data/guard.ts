// Decides which origins and addresses a daemon may connect to on behalf of a job [DATA-7].
// The functions are pure. Anything that cannot be parsed is denied.

import { isIPv4, isIPv6 } from 'node:net'
import type { AddressPolicy } from './interface.ts'

/** Addresses have 128 bits. An IPv4 address is stored in its mapped form, ::ffff:a.b.c.d. */
interface Network {
  readonly base: bigint
  readonly prefixBits: number
}

const ipv4Base = 0xffffn << 32n
const ipv4Mask = 0xffff_ffffn

const ipv4 = networksOf(['0.0.0.0/0'])
const nat64 = networksOf(['64:ff9b::/96'])
const sixToFour = networksOf(['2002::/16'])
const globalUnicast = networksOf(['0.0.0.0/0', '2000::/3'])
const special = networksOf([
  '0.0.0.0/8', // this network
  '10.0.0.0/8', // private
  '100.64.0.0/10', // carrier-grade NAT
  '127.0.0.0/8', // loopback
  '168.63.129.16/32', // platform services of Azure
  '169.254.0.0/16', // link-local, including cloud metadata services
  '172.16.0.0/12', // private
  '192.0.0.0/24', // protocol assignments
  '192.0.2.0/24', // documentation
  '192.88.99.0/24', // 6to4 relays
  '192.168.0.0/16', // private
  '198.18.0.0/15', // benchmarking
  '198.51.100.0/24', // documentation
  '203.0.113.0/24', // documentation
  '224.0.0.0/3', // multicast, reserved and broadcast
  '2001::/23', // protocol assignments, including Teredo
  '2001:db8::/32', // documentation
  '3ffe::/16', // the former 6bone
  '3fff::/20', // documentation
])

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
  if (value === undefined || !excluded.every(isNetwork)) return false
  const denied = [...special, ...networksOf(excluded)]
  // A gateway forwards NAT64 and 6to4 addresses to the IPv4 address that they contain.
  const target = embeddedIpv4(value) ?? value
  return contains(globalUnicast, target) && !contains(denied, target) && !contains(denied, value)
}

/** Accepts CIDR notation and single addresses. */
export function isNetwork(text: string): boolean {
  return parseNetwork(text) !== undefined
}

/** Returns true if `address` is in `network`, and false if either is invalid. */
export function isInNetwork(address: string, network: string): boolean {
  const value = parseAddress(address)
  return value !== undefined && contains(networksOf([network]), value)
}

function embeddedIpv4(value: bigint): bigint | undefined {
  if (contains(ipv4, value) || contains(nat64, value)) return ipv4Base | (value & ipv4Mask)
  return contains(sixToFour, value) ? ipv4Base | ((value >> 80n) & ipv4Mask) : undefined
}

function contains(networks: readonly Network[], value: bigint): boolean {
  return networks.some(({ base, prefixBits }) => (base ^ value) >> BigInt(128 - prefixBits) === 0n)
}

function networksOf(texts: readonly string[]): Network[] {
  return texts.flatMap((text) => parseNetwork(text) ?? [])
}

function parseNetwork(text: string): Network | undefined {
  const [, address = '', length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const base = parseAddress(address)
  const prefixBits = length === undefined ? 128 : Number(length) + (isIPv4(address) ? 96 : 0)
  return base === undefined || prefixBits > 128 ? undefined : { base, prefixBits }
}

function parseAddress(text: string): bigint | undefined {
  if (isIPv4(text)) {
    return ipv4Base | text.split('.').reduce((sum, part) => (sum << 8n) | BigInt(part), 0n)
  }
  // The URL parser rejects zones, and rewrites a trailing IPv4 part in hexadecimal.
  const normal = isIPv6(text) ? URL.parse(`http://[${text}]`)?.hostname.slice(1, -1) : undefined
  if (normal === undefined) return undefined
  const [head = [], tail = []] = normal.split('::').map((half) => half.split(':').filter(Boolean))
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0')
  return [...head, ...zeros, ...tail].reduce(
    (sum, group) => (sum << 16n) | BigInt(`0x${group}`),
    0n,
  )
}
