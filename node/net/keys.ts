// Converts network keys of sites to libp2p identities: the peer id is the Ed25519 key.

import { privateKeyFromRaw, publicKeyFromRaw } from '@libp2p/crypto/keys'
import type { PeerId, PrivateKey } from '@libp2p/interface'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import { keyPairFromSeed } from '../../protocol/base/crypto.ts'

const keyBytes = 32

/** Returns the peer id of an Ed25519 public key (32 bytes). @throws TypeError for other input */
export function peerIdOfKey(networkKey: Uint8Array): PeerId {
  if (networkKey.byteLength !== keyBytes) {
    throw new TypeError(`a network key must have ${keyBytes} bytes, not ${networkKey.byteLength}`)
  }
  return peerIdFromPublicKey(publicKeyFromRaw(networkKey))
}

/**
 * Returns the libp2p private key of an Ed25519 seed (32 bytes). The public key is derived with
 * OpenSSL, which takes 0.1 ms where libp2p takes 50 ms.
 */
export function privateKeyOfSeed(networkSecret: Uint8Array): PrivateKey {
  if (networkSecret.byteLength !== keyBytes) {
    throw new TypeError(
      `a network secret must have ${keyBytes} bytes, not ${networkSecret.byteLength}`,
    )
  }
  const { publicKey } = keyPairFromSeed(networkSecret)
  return privateKeyFromRaw(Buffer.concat([networkSecret, publicKey]))
}
