// Verifies signatures ahead of the replay. It parses a bundle's entries and passes their signatures
// to the pool with the most likely keys: those declared by earlier entries. The replay then
// requests each signature check as usual. A signature that was verified with a different key, or
// not at all, is verified at that point, so the results equal those of `checkNow`.
//
// Invariants: a result is used only for the exact key that the rules require. A note that appears
// in several logs is verified once.

import { fromHex, sameBytes } from '../../base/crypto.ts'
import type { Sealed } from '../../base/envelope.ts'
import type { SiteName } from '../../base/ids.ts'
import { keyId } from '../../base/note.ts'
import { readLeaf, type ReadLeaf } from '../../rules/audit/replay.ts'
import { checkNow, type SignatureCheck } from '../../rules/ledger/entry.ts'
import type { LoadedLedger } from '../../rules/ledger/snapshot.ts'
import {
  rootSignerName,
  statementSignerName,
  type Statement,
} from '../../rules/ledger/statement.ts'
import type { LedgerTables } from '../../rules/ledger/tables.ts'
import type { Bundle } from './bundles.ts'
import { partsPerSignature, signatureBytes, type SignaturePool } from './signature-batch.ts'
import type { KnownNotes } from './signature-cache.ts'

export interface ReadEntry {
  readonly bytes: Uint8Array
  readonly read: ReadLeaf
  /** Verifies this entry's signature. */
  readonly check: SignatureCheck
}

export interface SignaturesAhead {
  /** Parses the entries, and resolves once their signatures have been verified. */
  read(bundle: Extract<Bundle, { readonly kind: 'entries' }>): Promise<readonly ReadEntry[]>
  /** Adds the keys from the snapshot at which a replay starts. */
  learn(book: LoadedLedger): void
}

/** A key that earlier entries declared for a signer. */
interface Guess {
  readonly publicKey: Uint8Array
  readonly keyId: number
}

/** Exceeds the number of signers in any realistic log. Keys of further signers are not guessed. */
const guessesMax = 10_000

export function openSignaturesAhead(pool: SignaturePool, known?: KnownNotes): SignaturesAhead {
  const guesses = new Map<string, Guess>()
  const guess = (name: string, key: string): void => {
    const publicKey = fromHex(key)
    if (!publicKey || (guesses.size >= guessesMax && !guesses.has(name))) return
    guesses.set(name, { publicKey, keyId: keyId(name, publicKey) })
  }
  return {
    async read({ bytes, entries }) {
      const batch = openBatch(bytes, entries.length, known)
      const leaves = entries.map((entry) => {
        const read = readLeaf(entry)
        if ('reason' in read) return { bytes: entry, read, check: checkNow }
        learnKeys(read.statement, guess)
        const guessed = guesses.get(read.sealed.signerName)
        const check = guessed ? batch.add(entry, read.sealed, guessed) : checkNow
        return { bytes: entry, read, check }
      })
      await batch.send(pool)
      return leaves
    },
    learn({ records }) {
      for (const { table, key, value } of records) {
        if (table !== 'ledgerMembers') continue
        const { epoch, root, keys } = value as LedgerTables['ledgerMembers']
        guess(rootSignerName(key as SiteName), root)
        guess(statementSignerName(key as SiteName, epoch), keys.statement)
      }
    },
  }
}

/** Adds the keys that this statement declares for later statements. */
function learnKeys(statement: Statement, guess: (name: string, key: string) => void): void {
  switch (statement.kind) {
    case 'federation':
      return guess(rootSignerName(statement.founder), statement.root)
    case 'genesis':
      guess(rootSignerName(statement.from), statement.root)
      return guess(statementSignerName(statement.from, statement.e), statement.keys.statement)
    case 'key':
      return guess(statementSignerName(statement.from, statement.e), statement.statement)
    default:
  }
}

interface OpenBatch {
  /** Adds an entry, and returns its check, which may be called once `send` has completed. */
  add(entry: Uint8Array, sealed: Sealed, guessed: Guess): SignatureCheck
  send(pool: SignaturePool): Promise<void>
}

function openBatch(
  bytes: Uint8Array,
  entriesMax: number,
  known: KnownNotes | undefined,
): OpenBatch {
  const parts = new Int32Array(entriesMax * partsPerSignature)
  const signatures = new Uint8Array(entriesMax * signatureBytes)
  const keys: Uint8Array[] = []
  const fingerprints: Uint8Array[] = []
  let size = 0
  let verdicts: Uint8Array = new Uint8Array()
  return {
    add(entry, sealed, { publicKey, keyId: id }) {
      const checkWith =
        (verdict: () => boolean): SignatureCheck =>
        (note, verifier) =>
          verifier.name === sealed.signerName && sameBytes(verifier.publicKey, publicKey)
            ? verdict()
            : checkNow(note, verifier)
      const signed = sealed.open.signatures[0]
      if (signed?.keyId !== id || signed.signature.length !== signatureBytes) return checkNow
      if (known) {
        const fingerprint = known.fingerprint({ publicKey, sid: sealed.sid, ...signed })
        if (known.has(fingerprint)) return checkWith(() => true)
        fingerprints.push(fingerprint)
      }
      const position = size++
      const start = entry.byteOffset - bytes.byteOffset
      let key = keys.indexOf(publicKey)
      if (key < 0) key = keys.push(publicKey) - 1
      parts[position * partsPerSignature] = start
      parts[position * partsPerSignature + 1] = start + textBytes(entry, sealed)
      parts[position * partsPerSignature + 2] = key
      signatures.set(signed.signature, position * signatureBytes)
      return checkWith(() => verdicts[position] === 1)
    },
    async send(pool) {
      if (size === 0) return
      verdicts = await pool.check({
        bytes,
        parts: parts.subarray(0, size * partsPerSignature),
        signatures: signatures.subarray(0, size * signatureBytes),
        keys,
      })
      for (const [at, fingerprint] of fingerprints.entries()) {
        if (verdicts[at] === 1) known?.add(fingerprint)
      }
    },
  }
}

/**
 * Returns the length of the entry's signed text, excluding the blank line and the signature line.
 */
function textBytes(entry: Uint8Array, { open, signerName }: Sealed): number {
  const signed = open.signatures[0]
  // `— <name> <base64>` and two newlines: the dash takes three bytes.
  const base64 = signed ? 4 * Math.ceil((4 + signed.signature.length) / 3) : 0
  return entry.length - 1 - (3 + 1 + Buffer.byteLength(signerName) + 1 + base64 + 1)
}
