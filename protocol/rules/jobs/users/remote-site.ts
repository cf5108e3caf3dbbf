// Formats and parses remote.toml, the file that describes a remote site [GATE-4]. The format
// is the subset of TOML in which every value is a string or a list of strings, so that commands
// need no TOML library. Unknown keys are ignored.

import { parseSiteName } from '../../../base/ids.ts'
import { ok, refuse, type Outcome } from '../../../base/outcome.ts'

export const remoteSiteFile = 'remote.toml'
export const remoteSiteBytesMax = 16 * 1024
export const remoteAddressesMax = 16

export interface RemoteSite {
  readonly site: string
  /** The site's network key, in hexadecimal. */
  readonly key: string
  /** Each is `HOST:PORT`, `https://…/` or `ssh://[USER@]HOST[:PORT]`. */
  readonly addresses: readonly string[]
  /** The user's name at the site. Set by `gridnode login`. */
  readonly user?: string
}

export type RemoteAddress =
  /** With `ticket`, in hexadecimal, the port is that of a task's host, which relays [CHILD-3]. */
  | { readonly kind: 'tls'; readonly host: string; readonly port: number; readonly ticket?: string }
  /** `path` is the prefix of all routes, without a final slash. */
  | { readonly kind: 'https'; readonly host: string; readonly port: number; readonly path: string }
  /** `destination` is `[USER@]HOST`. It never starts with a hyphen. */
  | { readonly kind: 'ssh'; readonly destination: string; readonly port?: number }

const host = String.raw`([A-Za-z0-9_][A-Za-z0-9._-]{0,252}|\[[0-9A-Fa-f:.]{2,45}\])`
const tlsPattern = new RegExp(String.raw`^${host}:(\d{1,5})(?:/([0-9a-f]{32}))?$`)
const httpsPattern = new RegExp(
  String.raw`^https://${host}(?::(\d{1,5}))?((?:/[A-Za-z0-9._~%-]{1,100}){0,16})/?$`,
)
const sshPattern = new RegExp(
  String.raw`^ssh://([A-Za-z0-9_][A-Za-z0-9._@-]{0,99}@)?${host}(?::(\d{1,5}))?/?$`,
)

export function parseRemoteAddress(text: string): RemoteAddress | undefined {
  const address = matchAddress(text)
  const port = address?.port ?? 1
  return port >= 1 && port <= 65_535 ? address : undefined
}

function matchAddress(text: string): RemoteAddress | undefined {
  const bare = (name = ''): string => name.replace(/^\[|\]$/g, '')
  const tls = tlsPattern.exec(text)
  if (tls) {
    const ticket = tls[3] === undefined ? {} : { ticket: tls[3] }
    return { kind: 'tls', host: bare(tls[1]), port: Number(tls[2]), ...ticket }
  }
  const web = httpsPattern.exec(text)
  if (web) {
    return { kind: 'https', host: bare(web[1]), port: Number(web[2] ?? 443), path: web[3] ?? '' }
  }
  const ssh = sshPattern.exec(text)
  if (!ssh) return undefined
  const destination = `${ssh[1] ?? ''}${bare(ssh[2])}`
  return { kind: 'ssh', destination, ...(ssh[3] === undefined ? {} : { port: Number(ssh[3]) }) }
}

export function formatRemoteSite({ site, key, addresses, user }: RemoteSite): string {
  return [
    '# Tells gridnode commands how to connect to a site.',
    `site = ${JSON.stringify(site)}`,
    `key = ${JSON.stringify(key)}`,
    `addresses = [${addresses.map((one) => JSON.stringify(one)).join(', ')}]`,
    ...(user === undefined ? [] : [`user = ${JSON.stringify(user)}`]),
    '',
  ].join('\n')
}

/** A refusal describes the first problem. */
export function parseRemoteSite(text: string): Outcome<RemoteSite, string> {
  if (text.length > remoteSiteBytesMax) return refuse(`exceeds ${remoteSiteBytesMax} bytes`)
  const values = new Map<string, readonly string[]>()
  const entry = /\s*(?:#.*|([\w-]+)[ \t]*=[ \t]*("[^"\n]*"|\[[^\]"]*(?:"[^"\n]*"[^\]"]*)*\]|.*))/y
  const body = text.trimEnd()
  while (entry.lastIndex < body.length) {
    const line = body.slice(entry.lastIndex).trimStart().split('\n', 1)[0]!
    const match = entry.exec(body)
    if (!match) return refuse(`expected KEY = VALUE, found '${line.slice(0, 60)}'`)
    const [, name, value = ''] = match
    const strings = [...value.matchAll(/"([^"\n]*)"|#.*/g)].flatMap((one) => one[1] ?? [])
    if (name !== undefined) values.set(name, strings)
  }
  const [site = ''] = values.get('site') ?? []
  const [key = ''] = values.get('key') ?? []
  const [user] = values.get('user') ?? []
  const addresses = values.get('addresses') ?? []
  if (parseSiteName(site) === undefined) return refuse('site must be a site name in double quotes')
  if (!/^[0-9a-f]{64}$/.test(key)) return refuse('key must be 64 hexadecimal digits')
  if (addresses.length === 0 || addresses.length > remoteAddressesMax) {
    return refuse(`addresses must list 1 to ${remoteAddressesMax} addresses`)
  }
  const invalid = addresses.find((one) => parseRemoteAddress(one) === undefined)
  if (invalid !== undefined) {
    return refuse(`address '${invalid}' must be HOST:PORT, https://HOST/PATH or ssh://HOST`)
  }
  if (user !== undefined && !/^[A-Za-z0-9._-]{1,64}$/.test(user)) {
    return refuse('user must be a user name in double quotes')
  }
  return ok({ site, key, addresses, ...(user === undefined ? {} : { user }) })
}
