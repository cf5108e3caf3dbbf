// Tests that a write which the disk cuts short fails, and leaves the old file.

import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { trancheStore } from '../../../node/scheduler/tranche-store.ts'
import { replaceFile } from '../../../node/system/files.ts'
import { writeAll, writeBuffers } from '../../../node/system/write-all.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('short writes')

t('with one free block, larger files are not written', async (ctx) => {
  const mount = ctx.tmp()
  const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=12k', 'tmpfs', mount])
  if (mounted.status !== 0) ctx.skip('no right to mount a small file system')
  ctx.after(() => spawnSync('umount', [mount]))
  const [path, large] = [join(mount, 'file'), 'x'.repeat(10_008)]
  const store = trancheStore<string>(join(mount, 'tranches'))
  const tranche = { sequence: 1, submission: { tag: 'a' } as never, note: 'old' }
  writeFileSync(path, 'old')
  store.save(tranche)
  assert.throws(() => replaceFile(path, large, 0o600), /ENOSPC/)
  assert.throws(() => store.save({ ...tranche, note: large }), /ENOSPC/)
  assert.equal([readFileSync(path, 'utf8'), store.load()], ['old', [tranche]])
  await using file = await open(path, 'w')
  await assert.rejects(writeAll(file, Buffer.from(large), 0), /ENOSPC/)
  await assert.rejects(writeBuffers(file, [Buffer.from(large)], 0), /ENOSPC/)
})
