// Tests the tasks that keep the recorder of version 0.5.0, because they were staged before an upgrade.

import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { incompleteLine, readRecord } from '../../../node/host/lookups/read-record.ts'
import { recorderPrefix } from '../../../node/host/lookups/recorder.ts'
import type { Workspace } from '../../../node/staging/workspace.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the recorder after an upgrade')

t('the script of 0.5.0 receives a shell before the command', (ctx) => {
  const cwd = ctx.tmp()
  mkdirSync(join(cwd, '.gridnode'))
  // The usage of that script is `record --task SHELL COMMAND...`. test/released/ runs the real one.
  writeFileSync(join(cwd, '.gridnode/record'), `shell=$2; shift 2; $shell -c '"$@"' - "$@"`)
  const { stdout } = spawnSync('env', [...recorderPrefix, 'echo', 'a'], { cwd, encoding: 'utf8' })
  assert.equal(stdout, 'a\n')
})

t('[MISS-1] only a record of 0.5.0 is complete without its header and marker', async () => {
  for (const [lookups, marker, isComplete] of [
    ['missing /a\n', '', true],
    ['node n1\nfull /\nmissing /a\n', '1', true],
    ['node n1\nmissing /a\n', '', false],
    ['missing /a\n', '1', false],
    ['full /\nmissing /a\n', '', false],
  ] as const) {
    const files: Record<string, string> = { lookups, 'lookups-intact': marker }
    const peek: Workspace['peek'] = async (_, name) => {
      const bytes = Buffer.from(files[name] ?? '')
      return { bytes, offset: bytes.length, sizeBytes: bytes.length }
    }
    const lines = await readRecord({ peek }, '/task')
    assert.ok(lines.includes('missing /a'))
    assert.equal(!lines.includes(incompleteLine), isComplete, JSON.stringify(files))
  }
})
