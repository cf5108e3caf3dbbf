// Describes how commands on other machines reach this site: whether the gateway is enabled, and the
// addresses for remote.toml and for tokens [GATE-4].

import { networkInterfaces } from 'node:os'
import { toHex } from '../../protocol/base/crypto.ts'
import { parseRemoteAddress } from '../../protocol/rules/jobs/users/remote-site.ts'
import { tokenAddressesMax, type SiteAddress } from '../../protocol/rules/jobs/users/token.ts'
import type { Config } from '../config/config.ts'
import type { ApiRefusal } from '../http/refusal.ts'
import { advertisedAddresses } from '../net/addresses.ts'
import type { Network } from '../net/interface.ts'

export interface GatewayInfo {
  /** The value of `api.remote`. */
  readonly isEnabled: boolean
  /** Returns the site's advertised addresses and the URLs of its web servers. */
  address(): SiteAddress
  /** Returns the site's port as `HOST:PORT`, for clients inside the cluster. */
  portAddresses(): readonly string[]
}

export function noRemote(site: string): ApiRefusal {
  return {
    reason: 'no_remote',
    detail:
      `${site} accepts commands only on its own machine; use gridnode login ssh://HOST, or ask ` +
      'its administrator to set api.remote',
  }
}

export function gatewayInfo(
  config: Config,
  network: Pick<Network, 'addresses'>,
  networkKey: Uint8Array,
): GatewayInfo {
  return {
    isEnabled: config.api.remote,
    address: () => ({
      site: config.site.name,
      key: toHex(networkKey),
      addresses: usableAddresses([
        config.console.url,
        config.network.url,
        ...network.addresses().map(hostAndPort),
      ]),
    }),
    portAddresses: () => portAddresses(config, network),
  }
}

/** Announced addresses come last, because a cluster often cannot reach its own public address. */
export function portAddresses(
  { network: { listen, announce } }: Pick<Config, 'network'>,
  network: Pick<Network, 'addresses'>,
): readonly string[] {
  const local = announce.length > 0 ? advertisedAddresses(listen.flatMap(withoutWildcard)) : []
  return usableAddresses([...local, ...network.addresses()].map(hostAndPort))
}

function withoutWildcard(multiaddr: string): readonly string[] {
  const [, kind, host, , port] = multiaddr.split('/')
  if (host !== '0.0.0.0' && host !== '::') return [multiaddr]
  return Object.values(networkInterfaces())
    .flatMap((list) => list ?? [])
    .filter(({ family, scopeid }) => family === (kind === 'ip4' ? 'IPv4' : 'IPv6') && !scopeid)
    .map(({ address }) => `/${kind}/${address}/tcp/${port}`)
}

function hostAndPort(multiaddr: string): string {
  const [, kind, host, , port] = multiaddr.split('/')
  return kind === 'ip6' ? `[${host}]:${port}` : `${host}:${port}`
}

/** Removes duplicates and invalid addresses, and applies the limit of tokens and remote.toml. */
export function usableAddresses(addresses: readonly string[]): readonly string[] {
  return [...new Set(addresses)]
    .filter((one) => parseRemoteAddress(one))
    .slice(0, tokenAddressesMax)
}
