// Tests that a failing file system leaves no handle open, which would end the process when it is collected.

import { symlinkSync, writeFileSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { join } from 'node:path'
import { openRoot } from '../../../node/staging/confined.ts'
import { walkTree } from '../../../node/staging/walk.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('staging: stale handles')

t('a walk closes every handle, whichever stat fails', async (ctx) => {
  const directory = ctx.tmp()
  writeFileSync(join(directory, 'file'), '')
  symlinkSync('file', join(directory, 'link'))
  await using root = await openRoot(directory)
  const prototype = Object.getPrototypeOf(root) as FileHandle
  const stat = Reflect.get(prototype, 'stat')
  ctx.after(() => Object.assign(prototype, { stat }))
  for (let failing = 1; ; failing++) {
    const seen: FileHandle[] = []
    Object.assign(prototype, {
      async stat(this: FileHandle, ...args: []) {
        if (seen.push(this) === failing) throw Object.assign(new Error('stale'), { code: 'ESTALE' })
        return stat.apply(this, args)
      },
    })
    const [yes, ignore] = [() => true, () => {}]
    const callbacks = { enters: yes, takes: yes, emptyDirectory: ignore, problem: ignore }
    await walkTree({ root, prefix: '', file: async () => {}, ...callbacks }).catch(ignore)
    assert.equal(seen.filter((one) => one !== root && one.fd !== -1).length, 0, `stat ${failing}`)
    if (seen.length < failing) return assert.ok(failing > 4)
  }
})
