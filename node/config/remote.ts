// The config keys for remote access: relays, the tunnel and its proxy in `[network]`, and the
// gateway in `[api]`. With their defaults a site opens nothing.

import type { SiteName } from '../../protocol/base/ids.ts'
import { proxyField } from './data.ts'
import * as fields from './fields.ts'
import { key, optionalKey } from './fields.ts'

/** The routes to and from other sites besides direct connections. */
export interface RoutesConfig {
  readonly relay: boolean
  /** Undefined for no limit. */
  readonly relayBytesPerSecondMax: number | undefined
  /** The relays that this site uses; undefined for all members that relay. */
  readonly via: readonly SiteName[] | undefined
  /** URL at which a web server exposes this site's tunnel; '' for no tunnel. */
  readonly url: string
  /** URL of the HTTP proxy for other sites' web servers; '' for none. It may contain a password. */
  readonly proxy: string
}

export interface ApiConfig {
  readonly socketMode: number
  /** Whether the gateway accepts commands and tokens from other machines. */
  readonly remote: boolean
  /** The directory for login nodes; '' for none. */
  readonly shared: string
}

export const routeKeys = {
  relay: key(
    'Whether to relay connections between members that cannot reach each other.',
    fields.flag(),
    false,
  ),
  relay_rate: optionalKey(
    'Maximum number of bytes per second that this site relays, shared evenly among members.',
    fields.bytes({ min: 2 ** 16, max: 2 ** 40 }),
    { otherwise: 'no limit', example: '"50MiB"' },
  ),
  via: optionalKey('Relays that this site uses. [] disables relays.', fields.siteNames(), {
    otherwise: 'all members that relay',
    example: '["hub.example"]',
  }),
  url: key(
    "Public URL of a web server that proxies this site's tunnel, such as " +
      '"https://hub.example/grid/". If unset, the site accepts no tunnels.',
    fields.text(
      'a URL that ends in /, such as "https://hub.example/grid/"',
      /^(?=.{0,255}$)(https:\/\/[^\s/?#@]+\/([^\s?#]*\/)?)?$/,
    ),
    '',
  ),
  proxy: key(
    'HTTP proxy through which the daemon opens tunnels to other sites, such as ' +
      '"http://proxy:3128". A gateway site also uses it for the https addresses in its token. ' +
      'The URL may contain a user and a password, and is never logged. Remote commands use ' +
      'HTTPS_PROXY instead.',
    proxyField,
    '',
  ),
}

export const gatewayKeys = {
  remote: key(
    "Whether to accept commands and tokens from other machines, over TLS on the site's port " +
      "and on the web console's listeners.",
    fields.flag(),
    false,
  ),
  shared: key(
    'Directory that all login nodes share with this machine. The daemon maintains remote.toml and ' +
      'people/ in it, and users set GRIDNODE_DIR to it. Requires api.remote.',
    fields.text('an absolute path', /^(\/[^\u0000]{1,4000})?$/),
    '',
    { example: '"/shared/gridnode-login"' },
  ),
}

export function* gatewayIssues({
  api,
}: {
  readonly api: Pick<ApiConfig, 'remote' | 'shared'>
}): fields.Issues {
  if (api.shared === '' || api.remote) return
  yield [['api', 'shared'], 'requires api.remote = true, because login nodes use the gateway']
}
