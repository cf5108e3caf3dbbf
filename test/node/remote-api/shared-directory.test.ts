// The directory for login nodes: its files, and the proofs that it refuses.

import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { createLogger } from '../../../node/system/logger.ts'
import type { NewLogin } from '../../../node/users/remote-logins.ts'
import { openSharedDirectory } from '../../../node/users/shared-directory.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import type { SiteName } from '../../../protocol/base/ids.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { parseRemoteSite } from '../../../protocol/rules/jobs/users/remote-site.ts'
import { signUser } from '../../../protocol/rules/jobs/users/user-note.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('login through the api.shared directory')

const site = 'a.example' as SiteName
const pair = keyPairFromSeed(new Uint8Array(32).fill(1))
const key = toHex(pair.publicKey)
const { username, uid } = userInfo()

function open(path: string) {
  const added: NewLogin[] = []
  const log: string[] = []
  const sink = { write: (line: string) => void log.push(line) }
  const shared = openSharedDirectory({
    path,
    tables: new Map(),
    logins: { add: async (login) => (added.push(login), ok(undefined)) },
    logger: createLogger({ sink, level: 'warn', readable: false, linesPerSecondMax: 100 }),
    gateway: {
      isEnabled: true,
      address: () => ({ site, key, addresses: ['a.example:7700'] }),
      portAddresses: () => ['10.0.0.1:7700'],
    },
  })
  shared.maintain().stop()
  /** Writes the proof file as the client does, and returns `ok` or the reason of the refusal. */
  async function prove({ user = username, nonce: given = '', mode = 0o644, note = {} } = {}) {
    const nonce = given || shared.challenge({ user, key })
    const signer = { name: userSignerName(user), key: pair }
    const text = signUser({ user, key, site, nonce, at: 0, about: 'login1', ...note }, signer)
    writeFileSync(join(path, 'people', nonce), text)
    chmodSync(join(path, 'people', nonce), mode)
    const result = await shared.prove({ user, key, nonce })
    return result.ok ? 'ok' : result.refusal.reason
  }
  return { shared, added, log, prove }
}

t(
  "[LOGIN-2] a proof file registers a key for the file's owner, and cannot be reused",
  async (ctx) => {
    const path = join(ctx.tmp(), 'a')
    const { shared, added, prove } = open(path)
    assert.equal(
      assert.accepted(parseRemoteSite(readFileSync(join(path, 'remote.toml'), 'utf8'))),
      {
        site,
        key,
        addresses: ['10.0.0.1:7700', 'a.example:7700'],
      },
    )
    assert.equal(statSync(join(path, 'people')).mode & 0o7777, 0o1733)
    const nonce = shared.challenge({ user: username, key })
    assert.equal(await prove({ nonce }), 'ok')
    assert.refused(await shared.prove({ user: username, key, nonce }), 'no_proof')
    assert.equal(added, [
      { user: username, key, machine: 'login1', account: uid, addedBy: undefined, isAdmin: false },
    ])
  },
)

t('[LOGIN-2] a proof file for another user, nonce or site registers no key', async (ctx) => {
  const path = join(ctx.tmp(), 'a')
  const { shared, added, prove } = open(path)
  const nonce = shared.challenge({ user: username, key })
  assert.equal(await prove({ user: 'another-user' }), 'not_yours')
  assert.equal(await prove({ mode: 0o666 }), 'no_proof')
  assert.equal(await prove({ note: { site: 'b.example' } }), 'no_proof')
  assert.equal(await prove({ note: { nonce: '0'.repeat(32) } }), 'no_proof')
  assert.equal(await prove({ nonce: shared.challenge({ user: 'bob', key }) }), 'no_proof')
  const old = `00000001${nonce.slice(8)}`
  assert.equal(await prove({ nonce: old }), 'no_proof')
  assert.equal(added, [])
  shared.maintain().stop()
  assert.equal(readdirSync(join(path, 'people')).includes(old), false)
})

t('[LOGIN-2] a directory that others can write to is reported and not used', async (ctx) => {
  const path = join(ctx.tmp(), 'a')
  mkdirSync(join(path, 'people'), { recursive: true })
  chmodSync(path, 0o775)
  const { shared, log, prove } = open(path)
  assert.equal(await prove(), 'no_proof')
  assert.match(log.join(), 'only it may write there')
  chmodSync(path, 0o750)
  shared.maintain().stop()
  assert.equal(await prove(), 'ok')
  assert.equal(statSync(path).mode & 0o777, 0o750)
})
