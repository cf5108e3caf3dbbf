// Fuzzes the parsers of user credentials: the signed header of a request, public SSH keys, tokens,
// login keys, vouch notes and key requests.

import { formatGreeting, readGreeting } from '../../cli/base/remote/greeting.ts'
import { parseMessage } from '../../cli/commands/remote/connect/wire.ts'
import { keyPairFromSeed, sha256, toBase64, toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import type { TrancheId } from '../../protocol/base/ids.ts'
import { userSignerName } from '../../protocol/rules/jobs/job.ts'
import { readAssignment, signAssignment } from '../../protocol/rules/jobs/users/assignment.ts'
import { readCaller, signCaller } from '../../protocol/rules/jobs/users/caller.ts'
import { readKeyRequest, signKeyRequest } from '../../protocol/rules/jobs/users/key-request.ts'
import {
  formatRemoteSite,
  parseRemoteAddress,
  parseRemoteSite,
} from '../../protocol/rules/jobs/users/remote-site.ts'
import { parseSshKey } from '../../protocol/rules/jobs/users/ssh-key.ts'
import {
  decodeTaskTokenRequest,
  decodeTaskTokenResponse,
  encodeTaskTokenRequest,
  encodeTaskTokenResponse,
} from '../../protocol/rules/jobs/users/task-token.ts'
import {
  decodeLoginKey,
  decodeToken,
  encodeLoginKey,
  encodeToken,
} from '../../protocol/rules/jobs/users/token.ts'
import { readVouch, signVouch } from '../../protocol/rules/jobs/users/vouch.ts'
import { requireThat, same } from './require-that.ts'
import { signOnTargets } from './sign-on-targets.ts'
import type { Target } from './target.ts'

function keyTargets(): Target[] {
  const pair = keyPairFromSeed(new Uint8Array(32).fill(8))
  const [user, site, key] = ['ada', 'a.example' as SiteName, toHex(pair.publicKey)]
  const signer = { name: userSignerName(user), key: pair }
  const token = encodeToken({ site, key, user, addresses: ['a:7700'], seed: pair.secretKey })
  const login = encodeLoginKey(pair, { machine: 'laptop', siteKey: key })
  const vouch = signVouch({ user, home: site, from: key, to: key, until_ms: 1 }, signer)
  const rental = { home: site, job: 'a'.repeat(12) }
  const assignment = signAssignment(
    { ...rental, user, key, task: 1, assignee: 'bob', shared_account: 0 },
    signer,
  )
  const action = { kind: 'vouch', notes: [vouch] } as const
  const request = signKeyRequest({ user, key, site, at: 1, action }, signer)
  const exact = (name: string, seed: string, read: (input: string) => { ok: boolean }): Target => ({
    name,
    cost: 2,
    seeds: () => [seed],
    check(input) {
      if (read(input).ok) same(input, seed)
    },
  })
  return [
    exact('token', token, decodeToken),
    exact('login-key', login, decodeLoginKey),
    exact('assignment', assignment, (input) => readAssignment(input, rental)),
    exact('vouch', vouch, readVouch),
    exact('key-request', request, readKeyRequest),
    {
      // Anyone can compute the checksum, so the fields behind it are untrusted too.
      name: 'token-fields',
      cost: 1,
      seeds: () => [Buffer.from(token.slice(5), 'base64url').subarray(32, -4).toString()],
      check(input) {
        const body = Buffer.concat([pair.secretKey, Buffer.from(input)])
        const bytes = Buffer.concat([body, sha256(body).subarray(0, 4)])
        const read = decodeToken(`gnt1.${bytes.toString('base64url')}`)
        if (!read.ok) return
        requireThat(
          !read.value.addresses.some((one) => /^-|\s/.test(one)),
          'an address is one word',
        )
        const again = decodeToken(encodeToken(read.value))
        same(JSON.stringify(again), JSON.stringify(read))
      },
    },
  ]
}

export function userTargets(): Target[] {
  const key = keyPairFromSeed(new Uint8Array(32).fill(7))
  const request = { target: 'GET /v1/jobs', nowMs: 1_800_000_000_000 }
  const header = signCaller('ada', key, request)
  const data = Buffer.concat([Buffer.from('\0\0\0\x0bssh-ed25519\0\0\0\x20'), key.publicKey])
  return [
    ...keyTargets(),
    ...signOnTargets,
    {
      name: 'task-token',
      cost: 1,
      seeds: () => [
        encodeTaskTokenRequest('0123456789abcdef' as TrancheId),
        encodeTaskTokenResponse({ kind: 'token', seed: '07'.repeat(32) }),
        encodeTaskTokenResponse({ kind: 'refused', detail: 'no task' }),
      ],
      check(input) {
        const tranche = decodeTaskTokenRequest(input)
        if (tranche) same(decodeTaskTokenRequest(encodeTaskTokenRequest(tranche)), tranche)
        const response = encodeTaskTokenResponse(decodeTaskTokenResponse(input))
        same(encodeTaskTokenResponse(decodeTaskTokenResponse(response)), response)
      },
    },
    {
      name: 'caller',
      cost: 2,
      seeds: () => [header],
      check(input) {
        if (readCaller(input, request)) same(input, header)
      },
    },
    {
      name: 'remote-site',
      cost: 1,
      seeds: () => [
        formatRemoteSite({
          site: 'a.example',
          key: 'ab'.repeat(32),
          addresses: ['[::1]:7700', 'https://a.example:8443/grid/', 'ssh://ada@login1:22'],
          user: 'ada',
        }),
      ],
      check(input) {
        const parsed = parseRemoteSite(input)
        if (!parsed.ok) return
        const again = parseRemoteSite(formatRemoteSite(parsed.value))
        same(JSON.stringify(again), JSON.stringify(parsed))
        for (const address of parsed.value.addresses.map(parseRemoteAddress)) {
          const isSafe = address?.kind !== 'ssh' || /^[^-\s]\S*$/.test(address.destination)
          requireThat(isSafe, 'an ssh destination is one word and not an option')
        }
      },
    },
    {
      name: 'connect-message',
      cost: 1,
      seeds: () => [
        '{"kind":"prompt","id":"export","text":"May they?","choices":["yes","no"]}',
        '{"kind":"setup","site":"a","sites":["a","b"],"settings":["a.b=1"],"canAsk":true}',
      ],
      check(input) {
        const one = parseMessage(input)
        const strings = [
          ...(one?.kind === 'prompt' ? [one.text, ...(one.choices ?? [])] : []),
          ...(one?.kind === 'setup' ? [one.site, ...one.sites, ...one.settings] : []),
        ]
        requireThat(
          strings.every((text) => typeof text === 'string'),
          'the fields have their types',
        )
      },
    },
    {
      name: 'pipe-greeting',
      cost: 1,
      seeds: () => [
        formatGreeting({ site: 'a.example', key: 'ab', isSocket: true, host: 'a:1', prefix: '/a' }),
        formatGreeting({ error: { code: 'unreachable', message: 'down' } }),
      ],
      check(input) {
        const read = readGreeting(input)
        requireThat(
          !read?.ok || !/\s/.test(read.value.host + read.value.prefix),
          'valid in a request',
        )
      },
    },
    {
      name: 'ssh-key',
      cost: 1,
      seeds: () => [`ssh-ed25519 ${toBase64(data)} ada@laptop`],
      check(input) {
        const parsed = parseSshKey(input)
        requireThat(
          !parsed.ok || /^\S+ [\w+/=]+$/.test(parsed.value.key),
          'a key is two plain words',
        )
      },
    },
  ]
}
