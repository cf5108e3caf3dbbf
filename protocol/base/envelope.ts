// Signs and parses domain-separated documents. Each is a signed note with the text
//
//     gridnode/v1/<kind>
//     <one line of canonical JSON>
//
// Invariants: one author, one signature, one encoding. The first line prevents one kind from being
// read as another, or as a checkpoint or cosignature. `sid` is the hash of the text, so it
// identifies the statement regardless of the signer. Parsing does not verify the signature.

import { assert } from './assert.ts'
import { sha256Hex } from './crypto.ts'
import { decode, encode, malformed, type Malformed, type Value } from './encoding.ts'
import type { Sid } from './ids.ts'
import {
  parseNote,
  signNote,
  verifyNote,
  type OpenNote,
  type Signer,
  type Verifier,
} from './note.ts'
import { ok, type Outcome } from './outcome.ts'

export interface Sealed {
  readonly kind: string
  readonly body: Value
  readonly sid: Sid
  readonly signerName: string
  readonly open: OpenNote
}

const domain = 'gridnode/v1/'
const kindPattern = /^[a-z][a-z0-9_-]{0,63}$/

/** Signs `body` as a document of `kind`. */
export function seal(
  kind: string,
  body: Value,
  signer: Signer,
): { readonly note: string; readonly sid: Sid } {
  const text = sealedText(kind, body)
  return { note: signNote(text, signer), sid: sha256Hex(text) }
}

/** Returns the text that is signed, and hashed to obtain the `sid`. */
export function sealedText(kind: string, body: Value): string {
  assert(kindPattern.test(kind), 'a kind must be 1-64 of [a-z0-9_-] and start with a letter')
  return `${domain}${kind}\n${encode(body)}\n`
}

/** Checks syntax only: one signature, the domain line and exactly one line of canonical JSON. */
export function parseSealed(
  note: string,
  limit: { readonly bytesMax: number },
): Outcome<Sealed, Malformed> {
  const open = parseNote(note, limit)
  if (!open.ok) return open
  const { text, signatures } = open.value
  const signature = signatures[0]
  if (!signature || signatures.length > 1) {
    return malformed(`expected one signature, got ${signatures.length}`)
  }
  const firstLineEnd = text.indexOf('\n')
  const firstLine = text.slice(0, firstLineEnd)
  const kind = firstLine.slice(domain.length)
  if (!firstLine.startsWith(domain) || !kindPattern.test(kind)) {
    return malformed('the first line is not gridnode/v1/<kind>')
  }
  if (text.indexOf('\n', firstLineEnd + 1) !== text.length - 1) {
    return malformed('the text must have exactly two lines')
  }
  const body = decode(text.slice(firstLineEnd + 1, -1), limit)
  if (!body.ok) return body
  const sid = sha256Hex(text)
  return ok({ kind, body: body.value, sid, signerName: signature.name, open: open.value })
}

/** Verifies the document's signature with the verifier's key. */
export function verifySealed(sealed: Sealed, verifier: Verifier): boolean {
  return verifyNote(sealed.open, verifier)
}
