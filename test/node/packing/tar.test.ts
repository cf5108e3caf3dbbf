// An archive of results, read by the system's tar.

import { spawnSync } from 'node:child_process'
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { tarEnd, tarHead, tarPadding } from '../../../node/packing/tar.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('archives of results')

t('extracted files keep their names, contents and modes', (ctx) => {
  const folder = ctx.tmp()
  const contents = new Map([
    ['3f2a/gr\u00f6\u00dfe & co.txt', 'a\0b'],
    [`3f2a/${'long name '.repeat(20)}`, 'x'.repeat(512)],
    ['3f2a/-run', '#!/bin/sh\n'],
    ['3f2a/none', ''],
  ])
  const parts = [...contents].flatMap(([path, text]) => [
    tarHead({ path, sizeBytes: text.length, executable: path.endsWith('run') }, 1_700_000_000_000),
    Buffer.from(text),
    tarPadding(text.length),
  ])
  const empty = { path: '3f2a/\u00fc/', sizeBytes: 0, executable: false, directory: true }
  const input = Buffer.concat([...parts, tarHead(empty, 0), tarEnd])
  const ran = spawnSync('tar', ['-xf', '-'], { cwd: folder, input, encoding: 'utf8' })
  assert.equal([ran.status, ran.stderr], [0, ''])
  for (const [path, text] of contents) {
    assert.equal(readFileSync(join(folder, path), 'utf8'), text, path)
    const { mode, mtimeMs } = statSync(join(folder, path))
    assert.equal([mode & 0o100, mtimeMs], [path.endsWith('run') ? 0o100 : 0, 1_700_000_000_000])
  }
  assert.ok(statSync(join(folder, '3f2a/\u00fc')).isDirectory())
})

t('a size too large for the plain header is stored in an extended header', () => {
  const head = tarHead({ path: 'a', sizeBytes: 2 ** 40, executable: false }, 0)
  assert.match(Buffer.from(head).toString(), '22 size=1099511627776\n')
})
