// Public SSH keys as ssh-keygen writes them, and the forms that are rejected with their cause.

import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseSshKey } from '../../../../../protocol/rules/jobs/users/ssh-key.ts'
import { assert, suite } from '../../../../harness.ts'

const t = suite('SSH keys')

function refusalOf(text: string): string {
  const parsed = parseSshKey(text)
  return parsed.ok ? 'accepted' : parsed.refusal
}

for (const type of ['ed25519', 'ecdsa', 'rsa']) {
  t(`accepts a complete ${type} key, and rejects truncated or altered forms`, (ctx) => {
    if (spawnSync('ssh-keygen', ['-?']).error) ctx.skip('needs ssh-keygen')
    const path = join(ctx.tmp(), 'key')
    const size = type === 'rsa' ? ['-b', '1024'] : []
    execFileSync('ssh-keygen', ['-q', '-t', type, ...size, '-N', '', '-C', 'my key', '-f', path])
    const line = readFileSync(`${path}.pub`, 'utf8')
    const key = line.replace(' my key\n', '')
    assert.equal(parseSshKey(line), { ok: true, value: { key, comment: 'my key' } })
    for (let end = key.indexOf(' ') + 2; end < key.length; end++) {
      assert.match(refusalOf(key.slice(0, end)), 'truncated')
    }
    assert.match(refusalOf(`from="a.example",no-pty ${line}`), 'authorized_keys options')
    assert.match(refusalOf(line + line), 'expected one SSH key, got 2')
    assert.match(refusalOf(readFileSync(path, 'utf8')), 'private key')
    const putty = execFileSync('ssh-keygen', ['-e', '-f', `${path}.pub`], { encoding: 'utf8' })
    assert.match(refusalOf(putty), 'ssh-keygen -i')
  })
}
