// Verifies ledgers in the browser with the code of `gridnode audit verify`.
//
// Invariants: no result is reported until the browser has passed the signature self-test. Native
// Ed25519 is fast, but some browsers accept signatures that protocol/base/crypto.ts rejects, so it
// is used only for valid keys and never for an R of small order.

import type { LogFiles } from '../../../../protocol/accounting/verify/log-files.ts'
import {
  openPlainPool,
  signedIn,
  type SignatureBatch,
  type Signed,
} from '../../../../protocol/accounting/verify/signature-batch.ts'
import {
  verifyLogs,
  type Progress,
  type VerifyReport,
} from '../../../../protocol/accounting/verify/verify.ts'
import { checkPublicKey, fromHex, toHex, verify } from '../../../../protocol/base/crypto.ts'
import { checkMemory } from './browser-memory.ts'
import { signatureVectors } from './signature-vectors.ts'

type SignatureVerifier = (signed: Signed) => boolean | Promise<boolean>

export interface SelfTestResult {
  /** Number of test vectors that gave the expected result. */
  readonly right: number
  readonly of: number
  /** Whether the browser's fast native Ed25519 passed. */
  readonly isQuick: boolean
}

const keysMax = 4_096
const keys = new Map<string, CryptoKey>()

async function keyOf(publicKey: Uint8Array): Promise<CryptoKey> {
  const name = toHex(publicKey)
  const known = keys.get(name)
  if (known) return known
  const raw = Uint8Array.from(publicKey)
  const key = await crypto.subtle.importKey('raw', raw, 'Ed25519', false, ['verify'])
  if (keys.size >= keysMax) keys.clear()
  keys.set(name, key)
  return key
}

const smallR = `01${'0'.repeat(62)}`

async function verifyNative({ publicKey, message, signature }: Signed): Promise<boolean> {
  if (signature.length !== 64 || toHex(signature.subarray(0, 32)) === smallR) return false
  if (!checkPublicKey(publicKey).ok) return false
  return crypto.subtle.verify(
    'Ed25519',
    await keyOf(publicKey),
    Uint8Array.from(signature),
    Uint8Array.from(message),
  )
}

const verifyStrict = ({ publicKey, message, signature }: Signed): boolean =>
  verify(publicKey, message, signature)

async function countPassed(verifier: SignatureVerifier): Promise<number> {
  let right = 0
  for (const { holds, publicKey, message, signature } of signatureVectors) {
    const [key, text, signed] = [publicKey, message, signature].map((hex) => fromHex(hex)!)
    const result = await Promise.resolve(
      verifier({
        publicKey: key!,
        message: text!,
        signature: signed!,
      }),
    ).catch(() => undefined)
    if (result === holds) right++
  }
  return right
}

let selfTest: Promise<SelfTestResult> | undefined

export function runSelfTest(): Promise<SelfTestResult> {
  return (selfTest ??= (async () => {
    const of = signatureVectors.length
    return {
      right: await countPassed(verifyStrict),
      of,
      isQuick: (await countPassed(verifyNative)) === of,
    }
  })())
}

/** @throws if the browser fails the signature self-test or has too little memory */
export async function checkLedgers(
  inputs: readonly LogFiles[],
  options: { readonly signal?: AbortSignal; readonly onProgress?: (at: Progress) => void } = {},
): Promise<VerifyReport> {
  const { right, of, isQuick } = await runSelfTest()
  if (right !== of) {
    throw new Error(`this browser failed ${of - right} of ${of} signature self-tests`)
  }
  const plain = openPlainPool()
  const pool = isQuick
    ? {
        ...plain,
        check: async (batch: SignatureBatch) =>
          Uint8Array.from(await Promise.all(signedIn(batch).map(verifyNative)), (holds) =>
            holds ? 1 : 0,
          ),
      }
    : plain
  return verifyLogs(inputs, {
    ...options,
    openPool(entries) {
      checkMemory(entries)
      return pool
    },
  })
}
