// The rules of sign-on that need no daemon: names and roles, the proxy's header, attempts, the
// config, and the stored subjects and login links.

import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseConfig } from '../../../../node/config/config.ts'
import { attemptMs, openAttempts } from '../../../../node/console/sign-on/attempts.ts'
import { identityOf, type Accounts } from '../../../../node/console/sign-on/identity.ts'
import { readProxyHeader } from '../../../../node/console/sign-on/proxy-header.ts'
import { checkSignOnUsable, secretPath } from '../../../../node/console/sign-on/secret.ts'
import { openLoginLinks } from '../../../../node/users/login-links.ts'
import { bindSubject, unbindSubject } from '../../../../node/users/subjects.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('single sign-on rules')

function configOf(keys: string, url = 'https://grid.example/') {
  const text = `[site]\nname = "a.example"\n[network]\nlisten = []\n[console]\nurl = "${url}"\n[sign_on]\n${keys}\n`
  return parseConfig(text, 'gridnode.toml', { cores: 1, memoryBytes: 2 ** 30 }).signOn
}

const passwd: Readonly<Record<string, { login: string; uid: number }>> = {
  ada: { login: 'ada', uid: 1_000 },
  bob: { login: 'bob', uid: 1_001 },
  '1001': { login: 'bob', uid: 1_001 },
  'bob@uni.example': { login: 'bob@uni.example', uid: 5_001 },
  'cat@uni.example': { login: 'cat@uni.example', uid: 5_002 },
  slurm: { login: 'slurm', uid: 990 },
  nobody: { login: 'nobody', uid: 65_534 },
}
const accounts: Accounts = {
  find: async (login) => passwd[login],
  groupsOf: async (login) => (login === 'ada' ? ['hpc'] : undefined),
}

async function rolesOf(keys: string, ...names: string[]): Promise<string> {
  const config = configOf(`method = "proxy"\n${keys}`)
  const found = await Promise.all(names.map((name) => identityOf(name, config, accounts)))
  return found.map((one) => (one.ok ? `${one.value.user}:${one.value.role}` : '-')).join(' ')
}

t(
  'sign-on admits only the users that the config allows, with the roles that it assigns',
  async () => {
    assert.equal(await rolesOf('users = ["*"]', 'ada', 'dan', 'Ada', 'ada@x'), 'ada:user - - -')
    assert.equal(
      await rolesOf('users = ["%hpc", "dan"]', 'ada', 'bob', 'dan'),
      'ada:user - dan:user',
    )
    const roles = 'admins = ["ada", "bob"]\nauditors = ["eve"]\nusers = ["-bob"]'
    assert.equal(await rolesOf(roles, 'ada', 'bob', 'eve', 'dan'), 'ada:admin - eve:auditor -')
    const open = 'users = ["*", "-bob"]\nrequire_account = false\nadmins = ["root", "slurm"]'
    assert.equal(await rolesOf(open, 'dan'), 'dan:user')
    assert.equal(await rolesOf(open, 'root', 'slurm', 'nobody', '1001', '..', ''), '- - - - - -')
  },
)

t(
  'a name in the configured domain maps to one local account, and other names are rejected',
  async () => {
    const keys = 'users = ["*"]\nrequire_account = false\ndomain = "uni.example"'
    assert.equal(await rolesOf(keys, 'Ada@Uni.Example'), 'ada:user')
    const others = ['ada', 'ada@other.example', 'bob@uni.example', '\u212Aim@uni.example']
    assert.equal(await rolesOf(keys, ...others), '- - - -')
    assert.equal(
      await identityOf('cat@uni.example', configOf(`method = "proxy"\n${keys}`), accounts),
      {
        ok: true,
        value: { user: 'cat', role: 'user', account: 5_002, login: 'cat@uni.example' },
      },
    )
  },
)

t(
  "the authenticating proxy's header must contain the shared secret and exactly one user name",
  () => {
    const read = (...values: string[]): string => {
      const name = readProxyHeader(values, 'secret')
      return name.ok ? name.value : name.refusal
    }
    assert.equal(
      [read('secret ada'), read(), read('ada'), read(' ada'), read('secret'), read('secret ')],
      ['ada', 'missing', 'wrong_secret', 'wrong_secret', 'no_name', 'no_name'],
    )
    assert.equal([read('secret ada', 'eve'), read('secret , eve')], ['repeated', 'repeated'])
  },
)

t('a sign-on attempt expires, and is valid only at the daemon that issued it', () => {
  const attempts = openAttempts()
  const { attempt, checks } = attempts.issue(0)
  assert.equal(attempts.verify(attempt, attemptMs), checks)
  assert.equal(attempts.verify(attempt, attemptMs + 1), undefined)
  assert.equal(attempts.verify(`9${attempt}`, 0), undefined)
  assert.equal(openAttempts().verify(attempt, 0), undefined)
  const values = [checks, attempts.issue(0).checks].flatMap((one) => Object.values(one))
  assert.equal(new Set(values).size, 6)
})

t('sign-on is off by default, and an incomplete config is an error', (ctx) => {
  const directory = ctx.tmp()
  assert.equal(
    [configOf('').method, checkSignOnUsable(directory, configOf(''))],
    ['off', undefined],
  )
  const proxy = 'method = "proxy"\nusers = ["*"]'
  assert.throws(() => configOf(proxy, ''), /requires console\.url/)
  assert.throws(() => configOf('method = "proxy"'), /no user may sign in/)
  assert.throws(() => configOf('method = "oidc"\nusers = ["*"]'), /requires sign_on\.issuer/)
  assert.throws(() => configOf('issuer = "http://login.example"'), /expected an https URL/)
  assert.throws(() => configOf('admins = ["*"]'), /expected user names/)
  assert.throws(() => configOf(`${proxy}\nadmins = ["a"]\nauditors = ["a"]`), /one role/)
  assert.match(checkSignOnUsable(directory, configOf(proxy))!, 'cannot be read')
  mkdirSync(join(directory, 'keys'))
  writeFileSync(secretPath(directory), 'short\n', { mode: 0o600 })
  assert.match(checkSignOnUsable(directory, configOf(proxy))!, 'at least 32')
})

t('a user name stays bound to its first OpenID issuer and subject until it is unbound', (ctx) => {
  const directory = ctx.tmp()
  const bind = (issuer: string, subject: string) =>
    bindSubject(directory, 'ada', { issuer, subject })
  assert.equal(
    [bind('i', '1'), bind('i', '1'), bind('i', '2'), bind('j', '1')],
    [true, true, false, false],
  )
  assert.equal([unbindSubject(directory, 'ada'), bind('i', '2')], [true, true])
})

t('a login link survives a restart, works once, and expires', (ctx) => {
  const directory = ctx.tmp()
  let nowMs = 0
  const links = () => openLoginLinks(directory, { now: () => nowMs })
  const issue = (user: string, seconds: number): string => {
    const issued = links().issue({ user, role: 'user', issuedBy: 'ada' }, seconds, undefined)
    assert.ok(issued.ok)
    return issued.value.code
  }
  const [long, short] = [issue('bob', 7 * 86_400), issue('cat', 60)]
  const path = join(directory, 'login-links.json')
  assert.equal(
    [statSync(path).mode & 0o777, readFileSync(path, 'utf8').includes(long)],
    [0o600, false],
  )
  nowMs = 6 * 86_400_000
  assert.equal(links().take(short), undefined)
  const taken = links().take(long)
  assert.equal([taken?.link.user, links().take(long)], ['bob', undefined])
  taken?.restore()
  assert.equal(links().list(), [taken?.link])
  // The login that uses the link is refused only after the link has been revoked.
  const revoked = links().take(long)!
  links().revoke(({ user }) => user === 'bob')
  revoked.restore()
  assert.equal(links().list(), [])
})
