// Tests key files: they are created once, are private, and are read only if no other user could
// have read them.

import {
  chmodSync,
  chownSync,
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import {
  generateKey,
  generateKeys,
  keyPath,
  keyUses,
  readKey,
  readKeys,
  runningKeyUses,
  siteKeysOf,
} from '../../../node/site/identity.ts'
import { keyPairFromSeed, toHex } from '../../../protocol/base/crypto.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('key files of a site')

t('creates one private key file per use, and reads the same keys back', (ctx) => {
  const directory = ctx.tmp()
  const umask = process.umask(0)
  ctx.after(() => process.umask(umask))
  const keys = generateKeys(directory)
  assert.equal(new Set(keyUses.map((use) => toHex(keys[use].publicKey))).size, 5)
  for (const use of keyUses) {
    const path = keyPath(directory, use)
    assert.equal(statSync(path).mode & 0o777, 0o600)
    assert.match(readFileSync(path, 'utf8'), /^[0-9a-f]{64}\n$/)
  }
  assert.equal(statSync(join(directory, 'keys')).mode & 0o777, 0o700)
  assert.equal(readdirSync(join(directory, 'keys')).length, 5, 'no temporary files are left')
  assert.equal(readKeys(directory, keyUses), keys)
  const running = readKeys(directory, runningKeyUses)
  assert.equal(siteKeysOf(running).network, toHex(keys.network.publicKey))
})

t('a key file has mode 0600 under any umask', (ctx) => {
  // Only root could use a directory that was created under that umask.
  const path = join(ctx.tmp(), 'a.key')
  const umask = process.umask(0o777)
  ctx.after(() => process.umask(umask))
  generateKey(path)
  assert.equal(statSync(path).mode & 0o777, 0o600)
})

t('never overwrites an existing key file', (ctx) => {
  const path = join(ctx.tmp(), 'a.key')
  const made = generateKey(path)
  assert.throws(() => generateKey(path), /already exists; keys are never overwritten/)
  assert.equal(readKey(path), made)
  writeFileSync(path, '')
  assert.throws(() => generateKey(path), /already/)
})

t('refuses a key that others can read or write', (ctx) => {
  const path = join(ctx.tmp(), 'a.key')
  generateKey(path)
  for (const mode of [0o640, 0o604, 0o620, 0o602, 0o610, 0o601, 0o644, 0o777]) {
    chmodSync(path, mode)
    const error = assert.throws(
      () => readKey(path),
      /expected mode 0600, got 0\d+: other users may/,
    )
    assert.match(error.message, mode.toString(8))
  }
  chmodSync(path, 0o400)
  assert.ok(readKey(path))
})

t('rejects a key file that another user owns', (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('only root can give a file away')
  const path = join(ctx.tmp(), 'a.key')
  generateKey(path)
  chownSync(path, 12_345, 12_345)
  assert.throws(() => readKey(path), /expected owner 0, got 12345; chown 0/)
})

t('rejects a file that is not a key, without revealing its content', (ctx) => {
  const directory = ctx.tmp()
  const seed = '9f'.repeat(32)
  const bad = [
    '',
    '\n',
    seed,
    `${seed}\r\n`,
    `${seed.toUpperCase()}\n`,
    `${seed}\n\n`,
    `${seed}0\n`,
    `${seed.slice(2)}\n`,
    ` ${seed.slice(1)}\n`,
    'é'.repeat(33),
  ]
  for (const [index, text] of bad.entries()) {
    const path = join(directory, `${index}.key`)
    writeFileSync(path, text, { mode: 0o600 })
    const error = assert.throws(() => readKey(path), /expected 64 lowercase hexadecimal digits/)
    assert.notMatch(error.message, '9f9f')
  }
  const good = join(directory, 'good.key')
  writeFileSync(good, `${seed}\n`, { mode: 0o600 })
  assert.equal(readKey(good), keyPairFromSeed(new Uint8Array(32).fill(0x9f)))
  symlinkSync(good, join(directory, 'link.key'))
  assert.throws(() => readKey(join(directory, 'link.key')), /got a symbolic link/)
  linkSync(good, join(directory, 'hard.key'))
  assert.ok(readKey(join(directory, 'hard.key')))
  mkdirSync(join(directory, 'folder.key'), { mode: 0o700 })
  assert.throws(() => readKey(join(directory, 'folder.key')), /not a regular file/)
  assert.throws(() => readKey(join(directory, 'none.key')), /no such file; restore it/)
})
