// Checks ledgers in the browser, by the code of `gridnode verify`.
//
// Invariants: nothing is said before this browser has judged the known signatures rightly. The
// browser's own Ed25519 is quick, and some take signatures that do not hold under the rules of
// protocol/base/crypto.ts; so its yes counts only for a sound key, and for no R of small order.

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

type Judge = (signed: Signed) => boolean | Promise<boolean>

export interface Judged {
  /** Of the known signatures, those that were judged rightly. */
  readonly right: number
  readonly of: number
  /** By the browser itself, which is quick. */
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

async function quick({ publicKey, message, signature }: Signed): Promise<boolean> {
  if (signature.length !== 64 || toHex(signature.subarray(0, 32)) === smallR) return false
  if (!checkPublicKey(publicKey).ok) return false
  return crypto.subtle.verify(
    'Ed25519',
    await keyOf(publicKey),
    Uint8Array.from(signature),
    Uint8Array.from(message),
  )
}

const exact = ({ publicKey, message, signature }: Signed): boolean =>
  verify(publicKey, message, signature)

async function rightOnes(judge: Judge): Promise<number> {
  let right = 0
  for (const { holds, publicKey, message, signature } of signatureVectors) {
    const [key, text, signed] = [publicKey, message, signature].map((hex) => fromHex(hex)!)
    const said = await Promise.resolve(
      judge({
        publicKey: key!,
        message: text!,
        signature: signed!,
      }),
    ).catch(() => undefined)
    if (said === holds) right++
  }
  return right
}

let judged: Promise<Judged> | undefined

export function judgeBrowser(): Promise<Judged> {
  return (judged ??= (async () => {
    const of = signatureVectors.length
    return { right: await rightOnes(exact), of, isQuick: (await rightOnes(quick)) === of }
  })())
}

/** @throws when this browser misjudges signatures, or has too little memory */
export async function checkLedgers(
  inputs: readonly LogFiles[],
  options: { readonly signal?: AbortSignal; readonly onProgress?: (at: Progress) => void } = {},
): Promise<VerifyReport> {
  const { right, of, isQuick } = await judgeBrowser()
  if (right !== of) {
    throw new Error(`this browser has judged ${of - right} of ${of} known signatures wrongly`)
  }
  const plain = openPlainPool()
  const pool = isQuick
    ? {
        ...plain,
        check: async (batch: SignatureBatch) =>
          Uint8Array.from(await Promise.all(signedIn(batch).map(quick)), (holds) =>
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
