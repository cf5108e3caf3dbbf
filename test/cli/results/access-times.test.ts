// Tests that the access time of an input shows the reads of tasks, and not those of the client.

import {
  readFileSync,
  realpathSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { markAsRead } from '../../../cli/results/check/misses/access-times.ts'
import { digestNow } from '../../../cli/submit/share/file-hashes.ts'
import { readUntimed } from '../../../node/packing/untimed-reads.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('access times')

t('[HOST-18] an input counts as read only after a task has opened it', async (ctx) => {
  const root = realpathSync(ctx.tmp())
  const paths = ['control', 'opened', 'examined'].map((name) => `${root}/${name}`)
  const [control, opened, examined] = paths as [string, string, string]
  const isRead = (path: string): boolean => statSync(path).atimeMs !== 1e12
  for (const path of paths) {
    writeFileSync(path, 'text')
    utimesSync(path, 1e9, 1e9)
    assert.ok(await digestNow(path))
    assert.equal(readUntimed(path).toString(), 'text')
  }
  assert.equal(paths.filter(isRead), [])
  // The file system may record no reads at all.
  readFileSync(control)
  const entries = [
    { kind: 'opened', path: opened },
    { kind: 'examined', path: examined },
  ] as const
  markAsRead(entries, { root }, 2e12)
  assert.equal([isRead(opened), isRead(examined)], [isRead(control), false])
})

t('[HOST-18] an input without data blocks is not read, because it may be on tape', (ctx) => {
  const root = realpathSync(ctx.tmp())
  const path = `${root}/stub`
  writeFileSync(path, '')
  truncateSync(path, 2 ** 20)
  utimesSync(path, 1e9, 1e9)
  markAsRead([{ kind: 'opened', path }], { root }, 2e12)
  assert.equal(statSync(path).atimeMs, 1e12)
})
