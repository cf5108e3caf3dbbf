// Tests the wire formats of the join token, the join request and the join response.

import type { Hash, SiteName } from '../../../../protocol/base/ids.ts'
import { limits } from '../../../../protocol/base/limits.ts'
import {
  encodeJoinRequest,
  encodeJoinResponse,
  formatJoinToken,
  joinTokenBytesMax,
  joinTokenPrefix,
  parseJoinToken,
  readJoinRequest,
  readJoinResponse,
  secretHashOf,
  type JoinToken,
} from '../../../../protocol/rules/ledger/membership.ts'
import { assert, suite } from '../../../harness.ts'

const token: JoinToken = {
  federation: 'ab'.repeat(32) as Hash,
  name: 'fed',
  sponsor: 'site-a.example' as SiteName,
  key: 'cd'.repeat(32),
  addresses: ['/ip4/192.0.2.7/tcp/7700', '/dns/site-a.example/tcp/7700'],
  secret: 'ef'.repeat(16),
  expires: 1_800_000_000_000,
}
const request = { secret: token.secret, genesis: 'a note', addresses: [] }
const answer = {
  federation: 'a note',
  members: [{ genesis: 'g', policy: '', addresses: [], renewals: [] }],
}

const t = suite('join tokens and join messages')

t('a join token of any length round-trips', () => {
  for (let length = 1; length <= 20; length++) {
    const one = { ...token, name: 'x'.repeat(length) }
    const text = formatJoinToken(one)
    assert.match(text, /^gridnode-join-v1\.[A-Za-z0-9_-]+$/)
    assert.equal(assert.accepted(parseJoinToken(text)), one)
  }
})

t('[MEMBER-1] a modified, truncated or re-encoded token is rejected', () => {
  const text = formatJoinToken(token)
  const body = text.slice(joinTokenPrefix.length)
  const said = (changed: string): string =>
    assert.refused(parseJoinToken(changed), 'malformed').detail
  assert.equal(said('hello'), 'expected the prefix gridnode-join-v1.')
  assert.match(said(`gridnode-join-v2.${body}`), 'the prefix gridnode-join-v1.')
  const broken = 'it is truncated or modified; copy the entire token on one line'
  for (const changed of [
    `${text}=`,
    `${text}\n`,
    `${text} `,
    `${text}A`,
    joinTokenPrefix,
    text.slice(0, -1),
    `${joinTokenPrefix}${body.slice(4)}`,
  ]) {
    assert.match(said(changed), broken)
  }
  const recode = (value: unknown): string =>
    joinTokenPrefix + Buffer.from(JSON.stringify(value)).toString('base64url')
  const sorted = Object.fromEntries(Object.entries(token).sort(([a], [b]) => (a < b ? -1 : 1)))
  assert.ok(parseJoinToken(recode(sorted)).ok)
  assert.match(said(recode(token)), broken)
  assert.match(said(recode({ ...sorted, more: 1 })), broken)
  const { secret: _, ...less } = sorted
  assert.match(said(recode(less)), broken)
  for (const [key, value] of [
    ['secret', 'EF'.repeat(16)],
    ['secret', 'ef'],
    ['expires', -1],
    ['federation', 'ab'],
    ['sponsor', 'A'],
    ['addresses', ['/ip4/1.2.3.4/tcp/1/p2p/x']],
    ['addresses', ['tcp://x']],
  ] as const) {
    assert.match(said(recode({ ...sorted, [key]: value })), key)
  }
  const long = said(joinTokenPrefix + 'A'.repeat(joinTokenBytesMax))
  assert.match(long, `at most ${joinTokenBytesMax} characters`)
})

t(
  'a token with one changed character is rejected, or else re-encodes to exactly the changed string',
  () => {
    const text = formatJoinToken(token)
    for (let at = joinTokenPrefix.length; at < text.length; at++) {
      const changed = text.slice(0, at) + (text[at] === 'A' ? 'B' : 'A') + text.slice(at + 1)
      const parsed = parseJoinToken(changed)
      if (parsed.ok) assert.equal(formatJoinToken(parsed.value), changed)
    }
  },
)

t('[MEMBER-2] join requests and responses round-trip, and oversized ones are rejected', () => {
  assert.equal(assert.accepted(readJoinRequest(encodeJoinRequest(request))), request)
  assert.equal(assert.accepted(readJoinResponse(encodeJoinResponse(answer))), answer)
  assert.refused(readJoinRequest(`${encodeJoinRequest(request)} `), 'malformed')
  assert.refused(readJoinRequest('{}'), 'malformed')
  assert.refused(readJoinRequest(encodeJoinResponse(answer)), 'malformed')
  const long = { ...request, genesis: 'x'.repeat(limits.statementBytes + 1) }
  assert.refused(readJoinRequest(encodeJoinRequest(long)), 'malformed')
  const member = { genesis: 'g', policy: '', addresses: [], renewals: [] }
  const members = Array.from({ length: limits.sitesMax + 1 }, () => member)
  const many = { federation: 'f', members }
  assert.refused(readJoinResponse(encodeJoinResponse(many)), 'malformed')
  assert.match(secretHashOf(token.secret), /^[0-9a-f]{64}$/)
})
