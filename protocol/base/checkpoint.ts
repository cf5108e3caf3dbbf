// Formats and parses checkpoints (C2SP tlog-checkpoint), which a log and its witnesses sign.
//
//     <origin>
//     <tree size, decimal>
//     <root hash, base64>
//
// Invariants: each head has exactly one encoding, and the parser accepts no other. Extension lines
// are rejected: they are optional in C2SP, unused here, and no monitor could audit them.

import { assert } from './assert.ts'
import { fromBase64, toBase64 } from './crypto.ts'
import { malformed, type Malformed } from './encoding.ts'
import { isKeyName } from './note.ts'
import { ok, type Outcome } from './outcome.ts'

export interface Checkpoint {
  /** Identity of the log and name of its key: `site-a.example/gridnode/0123456789abcdef/e1`. */
  readonly origin: string
  /** Number of leaves in the tree. */
  readonly size: number
  /** 32 bytes. */
  readonly rootHash: Uint8Array
}

export function formatCheckpoint(checkpoint: Checkpoint): string {
  const { origin, size, rootHash } = checkpoint
  assert(isOrigin(origin), 'an origin must not contain spaces or a plus sign')
  assert(Number.isSafeInteger(size) && size >= 0, 'a tree size must be a safe integer')
  assert(rootHash.length === 32, 'a root hash must be 32 bytes')
  return `${origin}\n${size}\n${toBase64(rootHash)}\n`
}

/** Parses the text of a note. Signatures are verified separately, by `verifyNote`. */
export function parseCheckpoint(text: string): Outcome<Checkpoint, Malformed> {
  const lines = text.split('\n', 5)
  const [origin = '', sizeText = '', rootText = '', end] = lines
  if (lines.length !== 4 || end !== '')
    return malformed('a checkpoint must have exactly three lines')
  if (!isOrigin(origin))
    return malformed('the origin is empty, too long, or contains a space or plus sign')
  const size = Number(sizeText)
  if (!/^(0|[1-9][0-9]*)$/.test(sizeText) || !Number.isSafeInteger(size)) {
    return malformed('the tree size is not a decimal integer below 2^53')
  }
  const rootHash = fromBase64(rootText)
  if (rootHash?.length !== 32) return malformed('the root hash is not 32 bytes in base64')
  return ok({ origin, size, rootHash })
}

function isOrigin(origin: string): boolean {
  return origin.length <= 255 && isKeyName(origin)
}
