// Converts network keys of sites to libp2p identities: the peer id is the Ed25519 key.

import { privateKeyFromRaw, publicKeyFromRaw } from '@libp2p/crypto/keys'
import type { PeerId, PrivateKey } from '@libp2p/interface'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import { keyPairFromSeed } from '../../protocol/base/crypto.ts'

const keyBytes = 32

/** The peer id of an Ed25519 public key (32 bytes). @throws a TypeError for anything else */
export function peerIdOfKey(networkKey: Uint8Array): PeerId {
  if (networkKey.byteLength !== keyBytes) {
    throw new TypeError(`a network key has ${keyBytes} bytes, this one ${networkKey.byteLength}`)
  }
  return peerIdFromPublicKey(publicKeyFromRaw(networkKey))
}

/**
 * The libp2p private key of an Ed25519 seed (32 bytes). libp2p derives the public key in 50 ms,
 * OpenSSL in 0.1.
 */
export function privateKeyOfSeed(networkSecret: Uint8Array): PrivateKey {
  if (networkSecret.byteLength !== keyBytes) {
    throw new TypeError(`a network secret has ${keyBytes} bytes, not ${networkSecret.byteLength}`)
  }
  const { publicKey } = keyPairFromSeed(networkSecret)
  return privateKeyFromRaw(Buffer.concat([networkSecret, publicKey]))
}
