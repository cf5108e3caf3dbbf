// Selects the address under which a rented machine is listed for the other machines, according to
// the config key `rentals.address` [PEERS-1].

import { BlockList, isIP, isIPv4 } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { isPeerAddress } from '../../protocol/rules/jobs/peers.ts'

interface NodeAddresses {
  readonly hostName: string
  readonly addresses: readonly string[]
}

/** Returns whether the value is `auto`, `hostname`, a network, a host name or an IP address. */
export function isAddressSetting(setting: string): boolean {
  return setting.includes('/') ? parseNetwork(setting) !== undefined : isPeerAddress(setting)
}

/** Returns undefined if the node has no such address. */
export function publishedAddress(setting: string, node: NodeAddresses): string | undefined {
  const addresses = node.addresses.filter((one) => isIP(one) !== 0 && isPeerAddress(one))
  const hostName = isPeerAddress(node.hostName) ? node.hostName : undefined
  if (setting === 'hostname') return hostName
  if (setting === 'auto') {
    const routable = addresses.filter((one) => !/^(127\.|169\.254\.|::1$|fe[89ab].:)/i.test(one))
    return routable.find((one) => isIPv4(one)) ?? routable[0] ?? hostName
  }
  const network = parseNetwork(setting)
  return network ? addresses.find((one) => network.check(one, familyOf(one))) : setting
}

/** Returns the addresses of the daemon's machine, on which the embedded executor runs tasks. */
export function ownAddresses(): NodeAddresses {
  const interfaces = Object.values(networkInterfaces()).flatMap((all) => all ?? [])
  return { hostName: hostname(), addresses: interfaces.map(({ address }) => address) }
}

/** Parses a batch job's record (node-addresses.ts). Returns undefined while it is incomplete. */
export function parseAddresses(record: string): NodeAddresses | undefined {
  const [, hostName, addresses] = /^(.*)\n(.*)\ndone\n$/.exec(record) ?? []
  if (hostName === undefined || addresses === undefined) return undefined
  return { hostName, addresses: addresses.split(' ') }
}

function parseNetwork(text: string): BlockList | undefined {
  const [, address = '', bits] = /^([0-9A-Fa-f.:]+)\/(\d{1,3})$/.exec(text) ?? []
  if (isIP(address) === 0 || Number(bits) > (isIPv4(address) ? 32 : 128)) return undefined
  const network = new BlockList()
  network.addSubnet(address, Number(bits), familyOf(address))
  return network
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIPv4(address) ? 'ipv4' : 'ipv6'
}
