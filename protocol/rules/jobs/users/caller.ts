// Signs and verifies the header with which a client authenticates its user on a shared socket
// [NAME-7]. A signature is valid for one method and URL, and for five minutes.

import { fromHex, sign, toHex, verify, type KeyPair } from '../../../base/crypto.ts'

interface SignedCaller {
  /** The name that the caller claims. Only the site's table of keys confirms it. */
  readonly user: string
  readonly key: string
}

interface CallerRequest {
  /** Such as `GET /v1/jobs?state=all`. */
  readonly target: string
  readonly nowMs: number
}

const ageMsMax = 5 * 60_000
const headerPattern = /^([A-Za-z0-9._-]{1,64}) ([0-9a-f]{64}) (\d{1,15}) ([0-9a-f]{128})$/

export function signCaller(user: string, key: KeyPair, { target, nowMs }: CallerRequest): string {
  const fields = `${user} ${toHex(key.publicKey)} ${nowMs}`
  return `${fields} ${toHex(sign(key, signedText(fields, target)))}`
}

/** Returns undefined if the header is malformed, expired, or signed for another request. */
export function readCaller(
  header: string,
  { target, nowMs }: CallerRequest,
): SignedCaller | undefined {
  const [, user, key = '', at, signature = ''] = headerPattern.exec(header) ?? []
  if (user === undefined || Math.abs(nowMs - Number(at)) > ageMsMax) return undefined
  const text = signedText(`${user} ${key} ${at}`, target)
  return verify(fromHex(key)!, text, fromHex(signature)!) ? { user, key } : undefined
}

function signedText(fields: string, target: string): Uint8Array {
  return new TextEncoder().encode(`gridnode/v1/caller\n${fields}\n${target}\n`)
}
