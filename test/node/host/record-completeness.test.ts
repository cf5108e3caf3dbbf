// Tests when the record of a task counts as complete.

import { incompleteLine, readRecord } from '../../../node/host/lookups/read-record.ts'
import type { Workspace } from '../../../node/staging/workspace.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the completeness of a record')

t('[MISS-1] a record is complete only with its header and its marker', async () => {
  for (const [lookups, marker, isComplete] of [
    ['missing /a\n', '', false],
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
