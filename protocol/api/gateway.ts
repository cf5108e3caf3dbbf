// Types of the gateway's public routes, and the pin with which curl verifies its certificate.

import { fromHex, sha256, toBase64 } from '../base/crypto.ts'

export interface GatewayResponse {
  readonly site: string
  /** The site's network key, in hexadecimal. */
  readonly key: string
  readonly version: string
  /** The authority of the port's certificate, as PEM text. */
  readonly certificate: string
}

/** [LOGIN-2] The name of the file to create in `people/` of the shared directory. */
export interface ChallengeResponse {
  readonly nonce: string
}

export interface ProofResponse {
  readonly user: string
  /** 0 for a key that does not expire, because it was proven on the daemon's machine. */
  readonly untilEpochMs: number
}

/** Encodes an Ed25519 public key as a DER SubjectPublicKeyInfo (RFC 8410). */
export function publicKeyInfo(publicKey: Uint8Array): Uint8Array {
  return Buffer.concat([fromHex('302a300506032b6570032100')!, publicKey])
}

/** Returns the argument of `curl --pinnedpubkey` for a network key in hexadecimal. */
export function curlPin(key: string): string {
  return `sha256//${toBase64(sha256(publicKeyInfo(fromHex(key)!)))}`
}
