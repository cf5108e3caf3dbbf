// Tests the files that prove a login. A file is valid only if no other user could have written it.
// Links are not followed, and reads never block.

import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  existsSync,
  linkSync,
  mkdirSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { userInfo } from 'node:os'
import { join } from 'node:path'
import { readLoginProof } from '../../../node/users/login-proof.ts'
import { isSshSigned } from '../../../node/users/ssh-proof.ts'
import { assert, suite } from '../../harness.ts'

const t = suite("proof of a user's Unix identity")

t(
  '[NAME-2] a proof file must be a regular file that only its owner can write, and is deleted on use',
  async (ctx) => {
    const folder = ctx.tmp()
    const path = join(folder, 'nonce')
    const plain = join(folder, 'plain')
    writeFileSync(plain, 'mine', { mode: 0o644 })
    writeFileSync(path, 'mine', { mode: 0o644 })
    const { username: user, uid: account } = userInfo()
    const found = await readLoginProof(path)
    assert.equal(found, { ok: true, value: { user, account, text: 'mine' } })
    assert.ok(!existsSync(path), 'the file is removed, so it cannot be reused')
    const tries: readonly (readonly [string, () => void])[] = [
      ['no such file', () => undefined],
      ['got a symbolic link', () => symlinkSync(plain, path)],
      ['several hard links', () => linkSync(plain, path)],
      [
        'mode 664',
        () => {
          writeFileSync(path, 'x')
          chmodSync(path, 0o664)
        },
      ],
      ['4097 bytes', () => writeFileSync(path, 'x'.repeat(4_097), { mode: 0o644 })],
      ['another file type', () => assert.equal(spawnSync('mkfifo', [path]).status, 0)],
      ['another file type', () => mkdirSync(path)],
    ]
    for (const [why, make] of tries) {
      make()
      const refused = await readLoginProof(path)
      assert.ok(!refused.ok, why)
      assert.match(refused.refusal, why)
    }
    if (account !== 0) return
    const other = join(folder, 'other')
    writeFileSync(other, 'mine', { mode: 0o644 })
    chownSync(other, 65_534, 65_534)
    const hidden = await readLoginProof(other)
    assert.ok(!hidden.ok)
    assert.match(hidden.refusal, 'this file system hides file owners; use an SSH key')
  },
)

t('[NAME-3] a missing ssh-keygen is reported', async (ctx) => {
  const path = process.env['PATH']
  ctx.after(() => {
    process.env['PATH'] = path
  })
  process.env['PATH'] = ctx.tmp()
  const checked = await isSshSigned('text', 'signature', ['ssh-ed25519 AAAA'])
  assert.ok(!checked.ok)
  assert.match(checked.refusal, 'the daemon cannot run ssh-keygen')
})

t('[NAME-3] an ssh-keygen without -Y is reported as too old', async (ctx) => {
  const path = process.env['PATH']
  ctx.after(() => {
    process.env['PATH'] = path
  })
  const bin = ctx.tmp()
  writeFileSync(join(bin, 'ssh-keygen'), '#!/bin/sh\necho "unknown option -- Y" >&2; exit 1\n', {
    mode: 0o755,
  })
  process.env['PATH'] = bin
  const checked = await isSshSigned('text', 'signature', ['ssh-ed25519 AAAA'])
  assert.ok(!checked.ok)
  assert.match(checked.refusal, 'too old (OpenSSH 8.1 is required)')
})
