// Issues and verifies sign-on attempts. An attempt is a secret that one browser tab keeps while the
// user authenticates; its state, nonce and PKCE verifier are derived from it.
//
// Invariants: the daemon stores nothing for a pending attempt, so anonymous clients cannot exhaust
// or displace the attempts of others. An attempt expires after ten minutes, or with a restart.

import { sha256, sha256Hex, toHex } from '../../../protocol/base/crypto.ts'
import { entropy } from '../../system/entropy.ts'
import type { Checks } from './oidc.ts'

export const attemptMs = 10 * 60_000

interface Attempts {
  issue(nowMs: number): { readonly attempt: string; readonly checks: Checks }
  /** Returns undefined if the attempt is invalid or has expired. */
  verify(attempt: string, nowMs: number): Checks | undefined
}

export function openAttempts(): Attempts {
  const key = entropy.randomBytes(32)
  // The keyed input has a fixed length, which rules out length extension.
  const derive = (purpose: string, body: string): string =>
    Buffer.from(sha256(key, sha256(`${purpose} ${body}`))).toString('base64url')
  const checksOf = (body: string): Checks => ({
    state: derive('state', body),
    nonce: derive('nonce', body),
    verifier: derive('verifier', body),
  })
  return {
    issue(nowMs) {
      const body = `${nowMs + attemptMs}.${toHex(entropy.randomBytes(16))}`
      return { attempt: `${body}.${derive('attempt', body)}`, checks: checksOf(body) }
    },
    verify(attempt, nowMs) {
      const match = /^((\d{1,15})\.[0-9a-f]{32})\.([\w-]{43})$/.exec(attempt)
      if (!match) return undefined
      const [, body = '', untilMs, tag = ''] = match
      // Compares hashes, so that the duration reveals nothing about the tag.
      const isOwn = sha256Hex(tag) === sha256Hex(derive('attempt', body))
      return isOwn && nowMs <= Number(untilMs) ? checksOf(body) : undefined
    },
  }
}
