// The readers of what identifies a user: the signed header of a request, and public SSH keys.

import { keyPairFromSeed, toBase64 } from '../../protocol/base/crypto.ts'
import { readCaller, signCaller } from '../../protocol/rules/jobs/users/caller.ts'
import { parseSshKey } from '../../protocol/rules/jobs/users/ssh-key.ts'
import { demand, same } from './demand.ts'
import type { Target } from './target.ts'

export function userTargets(): Target[] {
  const key = keyPairFromSeed(new Uint8Array(32).fill(7))
  const request = { target: 'GET /v1/jobs', nowMs: 1_800_000_000_000 }
  const header = signCaller('ada', key, request)
  const data = Buffer.concat([Buffer.from('\0\0\0\x0bssh-ed25519\0\0\0\x20'), key.publicKey])
  return [
    {
      name: 'caller',
      cost: 2,
      seeds: () => [header],
      check(input) {
        if (readCaller(input, request)) same(input, header)
      },
    },
    {
      name: 'ssh-key',
      cost: 1,
      seeds: () => [`ssh-ed25519 ${toBase64(data)} ada@laptop`],
      check(input) {
        const parsed = parseSshKey(input)
        demand(!parsed.ok || /^\S+ [\w+/=]+$/.test(parsed.value.key), 'a key is two plain words')
      },
    },
  ]
}
