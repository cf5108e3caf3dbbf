// Generates an API token in the browser, in the formats of protocol/rules/jobs/users/token.ts
// [TOKEN-1] [TOKEN-5]. The site receives only the public key.

import type { SiteAddress } from '../../../../protocol/rules/jobs/users/token.ts'
import { canonical, sha256 } from '../shared/notes.ts'

export interface NewToken {
  /** The secret, `gnt1.…`. */
  readonly token: string
  /** The public key with a proof of possession, `gnk1.…`. */
  readonly loginKey: string
}

export async function newToken(address: SiteAddress, user: string): Promise<NewToken> {
  const pair = await crypto.subtle.generateKey('Ed25519', true, ['sign'])
  if (!('privateKey' in pair)) throw new Error('expected a key pair')
  const { d = '' } = await crypto.subtle.exportKey('jwk', pair.privateKey)
  const seed = Uint8Array.fromBase64(d, { alphabet: 'base64url' })
  const { site, key, addresses } = address
  const secret = concat(seed, canonical({ site, key, addresses, user }))
  const siteHash = (await sha256(concat(`gridnode/v1/site-key\n${key}`))).subarray(0, 16)
  const login = concat(await crypto.subtle.exportKey('raw', pair.publicKey), siteHash)
  const signed = concat('gridnode/v1/login-key\n', login)
  const signature = await crypto.subtle.sign('Ed25519', pair.privateKey, signed)
  return {
    token: `gnt1.${base64Url(concat(secret, (await sha256(secret)).subarray(0, 4)))}`,
    loginKey: `gnk1.${base64Url(concat(login, signature))}`,
  }
}

/** Returns the command that `gridnode account token add` prints, or undefined without an address. */
export async function curlExample({ addresses, key }: SiteAddress): Promise<string | undefined> {
  const web = addresses.find((address) => address.startsWith('https://'))?.replace(/\/$/, '')
  const [port] = addresses
  if (port === undefined) return undefined
  const pin = (await sha256(Uint8Array.fromHex(`302a300506032b6570032100${key}`))).toBase64()
  const target = web ?? `-k --pinnedpubkey sha256//${pin} https://${port}`
  return `curl -H "Authorization: Bearer $TOKEN" ${target}/v1/jobs`
}

function concat(...parts: readonly (string | Uint8Array | ArrayBuffer)[]): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(
    parts.flatMap((part) =>
      Array.from(typeof part === 'string' ? new TextEncoder().encode(part) : new Uint8Array(part)),
    ),
  )
}

const base64Url = (bytes: Uint8Array): string =>
  bytes.toBase64({ alphabet: 'base64url', omitPadding: true })
