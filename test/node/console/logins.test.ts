// Tests browser logins, and which requests the console's socket accepts.

import { readFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { endpoints } from '../../../node/api/endpoints/table.ts'
import { gateOf } from '../../../node/console/listener.ts'
import { signatureVectors } from '../../../node/console/page/accounting/signature-vectors.ts'
import { openPages } from '../../../node/console/pages.ts'
import { authorize } from '../../../node/http/caller.ts'
import { refused } from '../../../node/http/refusal.ts'
import { viewOf } from '../../../node/loop/tables.ts'
import { openWatchers } from '../../../node/loop/watchers.ts'
import { clock } from '../../../node/system/clock.ts'
import { openLogins, type LoginParts, type Logins } from '../../../node/users/logins.ts'
import { keyPairFromSeed, sha256Hex, sign, toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { isKeyOf, speaksFor } from '../../../protocol/machine/home/users/users.ts'
import type { Event } from '../../../protocol/machine/model/events.ts'
import { userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { signLogin } from '../../../protocol/rules/jobs/users/login.ts'
import { sessionText } from '../../../protocol/rules/jobs/users/session-text.ts'
import { assert, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'

const t = suite('browser logins')
const site = 'a.example' as SiteName
const ada = keyPairFromSeed(randomBytes(32))
const browser = keyPairFromSeed(randomBytes(32))
const code = 'K7M2-QX4T-9WPD-3RAH'

/** Returns a site that has ada's key and stores every key that is registered with it. */
function open(now = clock.now) {
  const removals: ((user: string) => void)[] = []
  const keys = new Map<string, object>()
  const watchers = openWatchers()
  const push = (event: Event): void => {
    if (event.kind !== 'keyProven') return
    if ((keys.get(event.key) as { user: string } | undefined)?.user === 'bob') {
      const detail = 'of bob'
      return watchers.respond(event.request, { kind: 'refused', code: 'other_person', detail })
    }
    keys.set(event.key, { ...event.proven, sinceEpochMs: 0, state: 'good' })
    watchers.respond(event.request, { kind: 'done', detail: '' })
  }
  const people = {
    checkProven: (key: string, user: string) =>
      key === toHex(ada.publicKey) && user === 'ada' ? undefined : refused('unproven', 'unknown'),
    onRemoved: (listener: (user: string) => void) => removals.push(listener),
    bind: async () => ok({ detail: '' }),
    send: async ({ key }: { readonly key: string }) => ok(keys.delete(key)),
  }
  const loop = { tables: new Map([['keys', keys]]), push }
  const parts = {
    site,
    url: '',
    staySeconds: 30 * 86_400,
    others: 'none',
    watchers,
    loop,
    users: people,
    signOnRole: () => 'user',
    links: { take: () => undefined },
    clock: { now, systemNow: now },
  }
  const remove = (user: string): void => removals.forEach((listener) => listener(user))
  const start = (): Logins => openLogins(parts as unknown as LoginParts)
  return { logins: start(), start, keys, remove }
}

function login(change: object = {}): string {
  return signLogin(
    {
      user: 'ada',
      key: toHex(ada.publicKey),
      site,
      code: sha256Hex(code),
      admin: 0,
      at: clock.now(),
      ...change,
    },
    { name: userSignerName('ada'), key: ada },
  )
}

let moment = 0
function session(change: object = {}) {
  // Each signature has a different timestamp.
  const asked = {
    key: toHex(browser.publicKey),
    at: clock.now() + moment++,
    code,
    about: 'Firefox',
    ...change,
  }
  const text = Buffer.from(sessionText({ site, ...asked }))
  return { ...asked, signature: toHex(sign(browser, text)) }
}

const reasonOf = (answer: { ok: boolean; refusal?: { reason: string } }): string =>
  answer.refusal?.reason ?? 'ok'

t(
  'a login link works only once, and the browser then logs in with its own key [NAME-6]',
  async () => {
    const { logins, keys } = open()
    assert.equal(reasonOf(await logins.open(session())), 'no_login', 'before the link is created')
    assert.equal(reasonOf(await logins.begin(login(), false)), 'ok')
    const first = await logins.open(session())
    assert.ok(first.ok)
    const key = toHex(browser.publicKey)
    assert.equal(logins.viewerOf(first.value.session), { ...viewer, key, browser: 'Firefox' })
    const twice = await logins.open(session())
    assert.match(
      twice.ok ? '' : twice.refusal.detail,
      /this link was already used at .* by Firefox/,
    )
    const again = session({ code: '' })
    assert.equal(reasonOf(await logins.open(again)), 'ok')
    assert.equal(reasonOf(await logins.open(again)), 'no_login', 'a signature is valid only once')

    keys.set(toHex(browser.publicKey), { user: 'ada', state: 'removed', untilEpochMs: Infinity })
    assert.equal(
      logins.viewerOf(first.value.session),
      undefined,
      'the session ends when its key is removed',
    )
    assert.equal(reasonOf(await logins.open(session({ code: '' }))), 'no_login')
  },
)

t(
  'a login link expires after five minutes, and a login over plain HTTP after twelve hours',
  async () => {
    let nowMs = clock.now()
    const { logins } = open(() => nowMs)
    const later = (minutes: number): { readonly at: number } => ({
      at: (nowMs += minutes * 60_000),
    })
    assert.ok((await logins.begin(login({ at: nowMs }), false)).ok)
    assert.refused(await logins.open(session(later(5.1))), 'no_login')
    assert.ok((await logins.begin(login({ at: nowMs }), false)).ok)
    const opened = await logins.open(session(later(4.9)))
    assert.ok(opened.ok && logins.viewerOf(opened.value.session))
    assert.ok((await logins.open(session({ ...later(11 * 60), code: '' }))).ok)
    assert.equal(logins.viewerOf(opened.value.session), undefined, 'a session lasts only minutes')
    assert.refused(await logins.open(session({ ...later(61), code: '' })), 'no_login')
  },
)

t('[NAME-6] a sign-on code becomes invalid when its user is removed', async () => {
  const { logins, remove } = open()
  const grant = (user: string) => assert.accepted(logins.grant({ user, role: 'user', account: -1 }))
  const [removed, kept] = [grant('cy'), grant('ada')]
  remove('cy')
  assert.refused(await logins.open(session(removed)), 'no_login')
  assert.accepted(await logins.open(session(kept)))
})

t("a login link remains valid after another user's browser has tried it", async () => {
  const { logins, keys } = open()
  assert.ok((await logins.begin(login(), false)).ok)
  keys.set(toHex(browser.publicKey), { user: 'bob' })
  assert.refused(await logins.open(session()), 'other_person')
  keys.delete(toHex(browser.publicKey))
  assert.ok((await logins.open(session())).ok)
})

t("user activity extends an administrator's login, but background requests do not", async () => {
  const [beganMs, minuteMs] = [clock.now(), 60_000]
  let minutes = 0
  const { logins } = open(() => beganMs + minutes * minuteMs)
  const again = async (): Promise<string> => {
    const opened = await logins.open(session({ code: '', at: beganMs + minutes * minuteMs }))
    return opened.ok ? opened.value.session : opened.refusal.detail
  }
  assert.equal(reasonOf(await logins.begin(login({ admin: 1 }), true)), 'ok')
  assert.equal(reasonOf(await logins.begin(login({ audit_s: 3_600 }), false)), 'not_admin')
  assert.equal(reasonOf(await logins.open(session())), 'ok')
  minutes = 50
  const used = await again()
  assert.ok(logins.viewerOf(used, 20 * 60), 'the user was active at minute 30')
  for (minutes = 60; minutes <= 90; minutes += 10) assert.ok(logins.viewerOf(await again()))
  minutes = 91
  assert.match(await again(), /session ended after an hour of inactivity/)
  assert.equal(logins.viewerOf(used, 0), undefined, 'an open session also ends')
})

t("a restart does not revive an idle administrator's login", async () => {
  let nowMs = clock.now()
  const { logins, start, keys } = open(() => nowMs)
  await logins.begin(login({ admin: 1 }), true)
  assert.accepted(await logins.open(session()))
  const remote = { user: 'ada', how: 'remote', state: 'good', sinceEpochMs: 0 }
  keys.set('admin', { ...remote, admin: 1 }).set('user', remote)
  const restarted = start()
  await restarted.endLapsed()
  assert.equal(keys.size, 3)
  nowMs += 61 * 60_000
  assert.refused(await restarted.open(session({ code: '', at: nowMs })), 'no_login')
  await restarted.endLapsed()
  assert.equal([...keys.keys()], ['user'])
})

t('rejects a signed login request with the wrong site, time, key or role', async () => {
  const { logins } = open()
  for (const [change, reason] of [
    [{ site: 'b.example' }, 'malformed'],
    [{ at: clock.now() - 600_000 }, 'malformed'],
    [{ user: 'eve' }, 'malformed'],
    [{ admin: 1 }, 'not_admin'],
  ] as const)
    assert.equal(reasonOf(await logins.begin(login(change), false)), reason)
  assert.equal(reasonOf(await logins.begin(login({ admin: 1 }), true)), 'ok')
  const changed = { ...session(), about: 'another' }
  assert.equal(reasonOf(await logins.open(changed)), 'bad_signature')
})

t('an auditor gets access for a limited time, and cannot act as the administrator', async () => {
  const { logins, keys } = open()
  const begun = await logins.begin(login({ audit_s: 30 * 86_400 }), true)
  assert.equal(begun.ok && begun.value.auditSeconds, 12 * 3_600, 'the maximum duration over HTTP')
  const opened = await logins.open(session())
  assert.equal(opened.ok && [opened.value.isAuditor, opened.value.isAdmin], [true, false])
  const [key] = [...keys.keys()]
  const view = viewOf(new Map([['keys', keys]]))
  assert.equal(isKeyOf(view, key!, 'ada'), false)
  assert.equal(speaksFor(view, key!, toHex(ada.publicKey)), false)
  assert.equal(speaksFor(view, key!, key!), false, 'an auditor owns no jobs')
})

const viewer = { user: 'ada', browser: '', key: '', isAdmin: false, others: 'none' as const }
const none: Pick<Logins, 'viewerOf' | 'useTicket'> = {
  viewerOf: () => undefined,
  useTicket: () => undefined,
}
const gate = gateOf(none, () => undefined, openPages(), 'https://grid.example/a/')

t('auditors cannot make changes or see jobs, and each denial has a reason code', () => {
  const auditor = { via: 'browser', viewer: { ...viewer, isAuditor: true } } as const
  for (const { method, path, access } of endpoints) {
    const route = `${method} ${path}`
    if (access.browser === 'public') continue
    assert.equal(authorize(access, { via: 'anonymous' })?.reason, 'no_login', route)
    const reason = authorize(access, auditor)?.reason
    if (reason !== undefined) {
      assert.equal(reason, access.browser === 'none' ? 'not_found' : 'not_admin', route)
    } else if (route !== 'POST /v1/ticket' && route !== 'POST /v1/session/end') {
      // A ticket grants only what its holder may read, and a logout ends only the holder's login.
      assert.equal(method, 'GET', route)
      assert.ok(!/jobs|results|money|report|people|acts|health/.test(path), route)
    }
  }
})

t('rejects requests with an unknown Host header or a path outside the console', () => {
  const ask = (host: string, url = '/'): string | number => {
    const request = {
      method: 'GET',
      url,
      headers: { host },
      socket: {},
    } as unknown as IncomingMessage
    const answer = gate.admit(request)
    if (!answer.ok) return answer.refusal.reason
    return 'status' in answer.value ? answer.value.status : answer.value.url
  }
  assert.equal(ask('hub.example', '/v1/tunnel'), '/v1/tunnel')
  const addresses = ['127.0.0.1:7790', '192.0.2.7', '[::1]:80']
  for (const host of ['localhost', ...addresses, 'grid.example']) {
    assert.equal(ask(host), 200, host)
  }
  for (const host of [
    '',
    'evil.example',
    '[evil.example]',
    'localhost.evil.example',
    '127.0.0.1.evil.example',
  ]) {
    assert.equal(ask(host), 'wrong_host', host)
  }
  assert.equal(ask('localhost', '/v1/info'), '/v1/info')
  for (const url of ['/../package.json', '/a/0/0-console-page.js', `/d/${'0'.repeat(32)}/x`]) {
    assert.ok(['not_found', 'no_login'].includes(String(ask('localhost', url))), url)
  }
})

t("the browser's signature self-test uses the same cases as the test vector files", () => {
  const read = (path: string): unknown =>
    JSON.parse(readFileSync(join(import.meta.dirname, '../../vectors', path), 'utf8'))
  const { vectors } = read('base/ed25519.json') as {
    readonly vectors: readonly Readonly<Record<string, string>>[]
  }
  const { cases } = read('ledger/signature.json') as {
    readonly cases: readonly Readonly<Record<string, string>>[]
  }
  assert.equal(signatureVectors, [
    ...vectors.map((one) => ({
      holds: true,
      message: one['message'],
      publicKey: one['public'],
      signature: one['signature'],
    })),
    ...cases.map((one) => ({
      holds: one['expect'] === 'valid',
      message: one['message'],
      publicKey: one['public_key'],
      signature: one['signature'],
    })),
  ])
})
