// Tests the messages for a home directory in which no file can be created.

import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { callerSigner, openUser } from '../../../cli/base/user-key.ts'
import { openRecords } from '../../../cli/results/records.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('a home directory that is not writable')

t('the batch commands name the directory and the variable that moves it', (ctx) => {
  const HOME = join(ctx.tmp(), 'file')
  writeFileSync(HOME, '')
  assert.throws(
    () => openRecords({ env: { HOME } } as never),
    /cannot create .*file\/.*XDG_STATE_HOME/,
  )
})

t('a missing key is reported when it is needed, and other requests stay anonymous', (ctx) => {
  // Permissions do not stop root, but a dangling link does.
  const XDG_CONFIG_HOME = ctx.tmp()
  symlinkSync('missing', join(XDG_CONFIG_HOME, 'gridnode'))
  const terminal = { env: { XDG_CONFIG_HOME }, cwd: '/' } as never
  assert.throws(() => openUser(terminal), /cannot create the key .*user\.key.*XDG_CONFIG_HOME/)
  assert.equal(callerSigner(terminal)('GET /v1/info'), undefined)
})
