// Tests that the access time of an input shows the reads of tasks, and not those of the client.

import {
  readFileSync,
  realpathSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { markAsRead, readsAccessTimes } from '../../../cli/results/check/misses/access-times.ts'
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

t("[HOST-18] the shell's test -N uses access times, but a usage text does not", () => {
  const uses = [
    '[ -N log ] && ls',
    'if [[ -N $f ]]',
    'true && [ -N "$f" ]',
    'while [ ! -N log ]',
    'case $x in a) [ -N f ] && ls;; esac',
    'x=`[ -N f ] && echo y`',
    'x=$(test -N f && echo y)',
    'test ! -N f || ls',
    '[ -s f -a -N f ]',
    '[ -N f ] && echo "disk usage: 1"',
    '[[ -s f && (-N f) ]]',
    '\t\tcommand test  -N f',
    '/usr/bin/test -N f',
    'bash -c "[ -N f ]"',
    'echo "$([ -N f ] && ls)"',
    'if [[ -s ${files[0]} && ( -N ${files[0]} ) ]]',
  ]
  for (const line of uses) assert.ok(readsAccessTimes(`#!/bin/bash\n${line}\n`), line)
  const others = [
    'echo "usage: $0 [ -N nodes ] [ -N tasks ] FILE"',
    'echo "Usage: $(basename $0) [ -N nodes ]"',
    '  echo "    [ -N tasks ]"',
    '[ -s f ] && rsync -a -N a b',
    'srun -p test -N 2 ls',
    './test -N 100',
    'pytest -N 2',
  ]
  assert.equal(others.filter(readsAccessTimes), [])
})
