// Signs, parses and verifies signed notes as specified by C2SP signed-note (Go: sumdb/note).
//
//     <text, ending in a newline>
//     <empty line>
//     — <key name> base64(key id ‖ signature)
//
// Invariants of a parsed note: the text is well-formed Unicode, ends in a newline and contains no
// other control characters. There is at least one signature; each has a name without spaces or plus
// signs, and strict base64. A parsed note is untrusted until `verifyNote` accepts it.

import { assert } from './assert.ts'
import { sha256, sign, toBase64, verify, type KeyPair } from './crypto.ts'
import { exceedsBytes, malformed, type Malformed } from './encoding.ts'
import { ok, type Outcome } from './outcome.ts'

export interface Signer {
  /** The key's name, such as `site-a.example/gridnode/s1`. */
  readonly name: string
  readonly key: KeyPair
}

export interface Verifier {
  readonly name: string
  readonly publicKey: Uint8Array
}

interface NoteSignature {
  readonly name: string
  /** The first four bytes, big-endian. Together with the name it only selects the key. */
  readonly keyId: number
  /** The bytes after the key id: 64 for Ed25519, preceded by 8 more in a cosignature. */
  readonly signature: Uint8Array
}

export interface OpenNote {
  readonly text: string
  readonly signatures: readonly NoteSignature[]
}

/** Signature types of C2SP signed-note: a plain note, and a witness's timestamped cosignature. */
export const noteAlgorithm = { ed25519: 0x01, cosignature: 0x04 } as const

/** Every verifier must accept 16 signatures, and notes between sites never have more. */
const signaturesMaxDefault = 16

/**
 * Limits for a log head, which external witnesses may also have signed. C2SP signed-note permits
 * more than 16 signatures, and an ML-DSA-44 signature is 2,420 bytes.
 */
export const headBounds = { bytesMax: 256 * 1024, signaturesMax: 64 } as const

/** Returns the first four bytes of SHA-256(name ‖ newline ‖ algorithm ‖ key) as a number. */
export function keyId(
  name: string,
  publicKey: Uint8Array,
  algorithm: number = noteAlgorithm.ed25519,
): number {
  return readKeyId(sha256(`${name}\n`, Uint8Array.of(algorithm), publicKey))
}

/** Returns `text` followed by one signature. Invalid note text is a bug in the caller. */
export function signNote(text: string, signer: Signer): string {
  assert(
    isNoteText(text),
    'note text must end in a newline and contain no other control characters',
  )
  const id = keyId(signer.name, signer.key.publicKey)
  const signature = sign(signer.key, Buffer.from(text))
  return `${text}\n${signatureLine({ name: signer.name, keyId: id, signature })}`
}

/** Formats a signature line, including its newline, to append to a signed note. */
export function signatureLine(signed: NoteSignature): string {
  assert(isKeyName(signed.name), 'a key name must not contain spaces or a plus sign')
  const bytes = new Uint8Array(4 + signed.signature.length)
  new DataView(bytes.buffer).setUint32(0, signed.keyId)
  bytes.set(signed.signature, 4)
  return `— ${signed.name} ${toBase64(bytes)}\n`
}

/** Serializes a parsed note, preserving the order of its signatures. */
export function formatNote(open: OpenNote): string {
  return `${open.text}\n${open.signatures.map(signatureLine).join('')}`
}

export function parseNote(
  note: string,
  limit: { readonly bytesMax: number; readonly signaturesMax?: number },
): Outcome<OpenNote, Malformed> {
  if (exceedsBytes(note, limit.bytesMax)) return malformed(`more than ${limit.bytesMax} bytes`)
  const split = note.lastIndexOf('\n\n')
  if (split < 0) return malformed('no empty line between text and signatures')
  const text = noteText(note.slice(0, split + 1))
  if (text === undefined)
    return malformed('the text contains control characters or invalid Unicode')
  if (!note.endsWith('\n')) return malformed('the note does not end in a newline')
  const { signaturesMax = signaturesMaxDefault } = limit
  const lines = note.slice(split + 2, -1).split('\n', signaturesMax + 1)
  if (lines.length > signaturesMax) return malformed(`more than ${signaturesMax} signatures`)
  const signatures: NoteSignature[] = []
  for (const line of lines) {
    const signature = parseSignatureLine(line)
    if (!signature) return malformed('a signature line is not "— <key name> <base64>"')
    signatures.push(signature)
  }
  return ok({ text, signatures })
}

/**
 * Checks whether the verifier's key signed the text. As in Go, only the first signature with the
 * verifier's name and key id is considered; signatures of other keys are ignored.
 */
export function verifyNote(note: OpenNote, verifier: Verifier): boolean {
  const id = keyId(verifier.name, verifier.publicKey)
  for (const { name, keyId: signedId, signature } of note.signatures) {
    if (name !== verifier.name || signedId !== id) continue
    return verify(verifier.publicKey, Buffer.from(note.text), signature)
  }
  return false
}

/** Validates a key name: not empty, and no Unicode space, plus sign or ASCII control character. */
export function isKeyName(name: string): boolean {
  return /^[^\p{White_Space}+\x00-\x1f]+$/u.test(name) && name.isWellFormed()
}

/**
 * Returns `text` if it is valid note text. ASCII text is copied to a one-byte string, because the
 * em dash in the signature lines makes V8 store the note with two bytes per character.
 */
function noteText(text: string): string | undefined {
  if (!text.endsWith('\n')) return undefined
  if (plainPattern.test(text)) return Buffer.from(text, 'latin1').toString('latin1')
  return isNoteText(text) ? text : undefined
}

/** Printable ASCII and newlines. */
const plainPattern = /^[\n\x20-\x7e]*$/

function isNoteText(text: string): boolean {
  return text.endsWith('\n') && !/[\x00-\x09\x0b-\x1f]/.test(text) && text.isWellFormed()
}

function parseSignatureLine(line: string): NoteSignature | undefined {
  if (!line.startsWith('— ')) return undefined
  const space = line.indexOf(' ', 2)
  if (space < 0) return undefined
  const name = line.slice(2, space)
  if (!knownNames.has(name) && !learnName(name)) return undefined
  // Unlike `fromBase64`, this copies only the signature, which is small enough for the V8 heap.
  const base64 = line.slice(space + 1)
  const bytes = Buffer.from(base64, 'base64')
  if (bytes.length < 5 || bytes.toString('base64') !== base64) return undefined
  return { name, keyId: readKeyId(bytes), signature: new Uint8Array(bytes.subarray(4)) }
}

/** Cache of validated key names. The same few keys sign most notes. */
const knownNames = new Set<string>()
const knownNamesMax = 4_096

function learnName(name: string): boolean {
  if (!isKeyName(name)) return false
  if (knownNames.size >= knownNamesMax) knownNames.clear()
  // Copy the name, because a substring would keep the entire note in memory.
  knownNames.add(Buffer.from(name).toString())
  return true
}

function readKeyId(bytes: Uint8Array): number {
  return ((bytes[0]! << 24) | (bytes[1]! << 16) | (bytes[2]! << 8) | bytes[3]!) >>> 0
}
