// Creates signed notes in the format of protocol/base/note.ts with a key that stays in the browser.
// The signed text is the same as on the command line.

import type { Value } from '../../../../protocol/api/drafts.ts'
import { jobFormat } from '../../../../protocol/rules/jobs/job-format.ts'

export interface BrowserKey {
  /** In hexadecimal. */
  readonly publicKey: string
  sign(bytes: Uint8Array<ArrayBuffer>): Promise<ArrayBuffer>
}

/** Encodes a value as canonical JSON: sorted keys, no whitespace. */
export function canonical(value: Value): string {
  if (typeof value !== 'object') return JSON.stringify(value)
  if (Array.isArray(value)) return `[${(value as readonly Value[]).map(canonical).join(',')}]`
  const members = value as { readonly [key: string]: Value }
  return `{${Object.keys(members)
    .sort()
    .map((key) => `${JSON.stringify(key)}:${canonical(members[key]!)}`)
    .join(',')}}`
}

/** Signs a request, a job or a key request. `id` is the hash of the signed text. */
export async function signedNote(
  kind: 'request' | 'job' | 'keys' | 'vouch',
  body: Value,
  {
    user,
    key,
  }: {
    readonly user: string
    readonly key: BrowserKey
  },
): Promise<{ readonly note: string; readonly id: string }> {
  const stated = kind === 'job' ? { ...(body as object), format: jobFormat } : body
  const text = `gridnode/v1/${kind}\n${canonical(stated)}\n`
  const name = `${user}/gridnode/user`
  const bytes = new TextEncoder().encode(text)
  const named = [...new TextEncoder().encode(`${name}\n`), 1, ...Uint8Array.fromHex(key.publicKey)]
  const keyId = await sha256(Uint8Array.from(named))
  const signature = await key.sign(bytes)
  const signed = [...keyId.subarray(0, 4), ...new Uint8Array(signature)]
  return {
    note: `${text}\n— ${name} ${Uint8Array.from(signed).toBase64()}\n`,
    id: (await sha256(bytes)).toHex(),
  }
}

export async function sha256(bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array> {
  return new Uint8Array(await crypto.subtle.digest('SHA-256', bytes))
}

export function randomHex(length: number): string {
  return crypto.getRandomValues(new Uint8Array(length)).toHex()
}
