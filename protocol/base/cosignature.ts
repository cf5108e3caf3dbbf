// Creates and verifies cosignatures (C2SP tlog-cosignature, Ed25519). A witness attests that it saw
// a log head at a given time, and that the head extends all earlier heads it saw. It signs:
//
//     cosignature/v1
//     time <seconds since 1970>
//     <the text of the checkpoint>
//
// The signature line has key type 0x04, and the time (eight bytes, big-endian) precedes the 64-byte
// signature.
//
// Invariants: only checkpoints are cosigned or counted. A key counts once even if it has several
// names, because the signed message does not include the name.

import { assert } from './assert.ts'
import { parseCheckpoint } from './checkpoint.ts'
import { sign, toHex, verify } from './crypto.ts'
import { malformed, type Malformed } from './encoding.ts'
import {
  formatNote,
  keyId,
  noteAlgorithm,
  parseNote,
  signatureLine,
  type OpenNote,
  type Signer,
  type Verifier,
} from './note.ts'
import { ok, type Outcome } from './outcome.ts'

interface Cosignature {
  /** Name of the witness key. */
  readonly name: string
  readonly publicKey: Uint8Array
  /** Seconds since 1970 by the witness's clock, at least 1. */
  readonly seconds: number
}

interface QuorumRule {
  /** All n witnesses of the policy. */
  readonly witnesses: readonly Verifier[]
  /** Number of cosignatures required. */
  readonly quorum: number
}

interface QuorumTime {
  /** Whether the quorum is met. */
  readonly met: boolean
  /** Number of distinct witnesses of the rule that have cosigned. */
  readonly cosigned: number
  /**
   * Time bounds in seconds, given at most f = ⌊(n − 1) ∕ 3⌋ dishonest witnesses. The head existed
   * by the (f + 1)-th smallest time, and was checked no earlier than the (f + 1)-th largest.
   * Undefined if f or fewer witnesses have cosigned.
   */
  readonly existedBySeconds: number | undefined
  readonly notBeforeSeconds: number | undefined
}

const timeBytes = 8
const signatureBytes = 64
/** The latest time that a `Date` can represent, in seconds. */
export const cosignatureSecondsMax = 8_640_000_000_000
const checkpointBytesMax = 16 * 1024

/** Returns the cosignature line, including its newline, to append to a note with this text. */
export function cosign(checkpointText: string, signer: Signer, seconds: number): string {
  assert(parseCheckpoint(checkpointText).ok, 'only a checkpoint can be cosigned')
  assert(isTime(seconds), 'a cosignature time must be in whole seconds')
  const bytes = new Uint8Array(timeBytes + signatureBytes)
  new DataView(bytes.buffer).setBigUint64(0, BigInt(seconds))
  bytes.set(sign(signer.key, signedMessage(checkpointText, seconds)), timeBytes)
  const id = keyId(signer.name, signer.key.publicKey, noteAlgorithm.cosignature)
  return signatureLine({ name: signer.name, keyId: id, signature: bytes })
}

/**
 * Returns the valid cosignatures of the given witnesses, in note order. Only the first line for a
 * name and key id is considered. Invalid lines are ignored. C2SP signed-note would reject the
 * entire note, but that would let anyone invalidate a head by appending a line.
 */
export function openCosignatures(note: OpenNote, witnesses: readonly Verifier[]): Cosignature[] {
  if (!parseCheckpoint(note.text).ok) return []
  const known = new Map(
    witnesses.map((witness) => [
      lineKey(witness.name, keyId(witness.name, witness.publicKey, noteAlgorithm.cosignature)),
      witness,
    ]),
  )
  const found: Cosignature[] = []
  const keys = new Set<string>()
  for (const { name, keyId: id, signature } of note.signatures) {
    const witness = known.get(lineKey(name, id))
    if (!witness) continue
    known.delete(lineKey(name, id))
    const seconds = timeOf(note.text, signature, witness)
    const key = toHex(witness.publicKey)
    if (seconds === undefined || keys.has(key)) continue
    keys.add(key)
    found.push({ name, publicKey: witness.publicKey, seconds })
  }
  return found
}

/** Returns the names of the given witnesses whose signature line is present but invalid. */
export function damagedCosignatures(note: OpenNote, witnesses: readonly Verifier[]): string[] {
  return witnesses
    .filter((witness) => {
      const id = keyId(witness.name, witness.publicKey, noteAlgorithm.cosignature)
      const isPresent = note.signatures.some((one) => one.name === witness.name && one.keyId === id)
      return isPresent && openCosignatures(note, [witness]).length === 0
    })
    .map(({ name }) => name)
}

/** Evaluates verified cosignatures against a policy of n witnesses, f of which may be dishonest. */
export function quorumTime(cosignatures: readonly Cosignature[], rule: QuorumRule): QuorumTime {
  const { quorum } = rule
  const keys = new Set(rule.witnesses.map(({ publicKey }) => toHex(publicKey)))
  const n = keys.size
  assert(Number.isSafeInteger(quorum) && quorum >= 1, 'a quorum must be at least one')
  const times: number[] = []
  for (const { publicKey, seconds } of cosignatures) {
    if (keys.delete(toHex(publicKey))) times.push(seconds)
  }
  times.sort((left, right) => left - right)
  const dishonestMax = Math.max(0, Math.floor((n - 1) / 3))
  return {
    met: times.length >= quorum,
    cosigned: times.length,
    existedBySeconds: times[dishonestMax],
    notBeforeSeconds: times[times.length - 1 - dishonestMax],
  }
}

/**
 * Appends signature lines to a signed checkpoint. Skips lines whose name and key id are already
 * present, and lines beyond the limit of 16 per note.
 */
export function withSignatureLines(
  note: string,
  lines: readonly string[],
): Outcome<string, Malformed> {
  const open = parseNote(note, { bytesMax: checkpointBytesMax })
  if (!open.ok) return open
  const { text } = open.value
  const signatures = [...open.value.signatures]
  const names = new Set(signatures.map((one) => lineKey(one.name, one.keyId)))
  for (const line of lines) {
    const one = parseNote(`${text}\n${line}`, { bytesMax: checkpointBytesMax })
    const [signature, ...more] = one.ok ? one.value.signatures : []
    if (!signature || more.length > 0 || (one.ok && one.value.text !== text)) {
      return malformed('expected one signature line')
    }
    const key = lineKey(signature.name, signature.keyId)
    if (names.has(key) || signatures.length === signaturesMax) continue
    names.add(key)
    signatures.push(signature)
  }
  return ok(formatNote({ text, signatures }))
}

/** Number of signatures that every verifier must accept (C2SP signed-note). */
const signaturesMax = 16

function timeOf(text: string, signature: Uint8Array, witness: Verifier): number | undefined {
  if (signature.length !== timeBytes + signatureBytes) return undefined
  const view = new DataView(signature.buffer, signature.byteOffset, timeBytes)
  const time = view.getBigUint64(0)
  if (time > BigInt(cosignatureSecondsMax) || time < 1n) return undefined
  const seconds = Number(time)
  const isValid = verify(
    witness.publicKey,
    signedMessage(text, seconds),
    signature.subarray(timeBytes),
  )
  return isValid ? seconds : undefined
}

function signedMessage(checkpointText: string, seconds: number): Uint8Array {
  return Buffer.from(`cosignature/v1\ntime ${seconds}\n${checkpointText}`)
}

function isTime(seconds: number): boolean {
  return Number.isSafeInteger(seconds) && seconds >= 1 && seconds <= cosignatureSecondsMax
}

/** Builds a map key. It is unambiguous because key names contain no spaces. */
function lineKey(name: string, id: number): string {
  return `${id} ${name}`
}
