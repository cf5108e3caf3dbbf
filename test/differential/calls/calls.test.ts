// Tests that each system call has the result and the effect of a direct run, or that its run is invalid.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { follow } from '../../e2e/batch-place.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('the differential test of system calls')

t(
  '[MISS-12] each call has the same result on a path in each state, or its run is invalid',
  async (ctx) => {
    if (spawnSync('bwrap', ['--unshare-user', '--ro-bind', '/', '/', 'true']).status !== 0)
      ctx.skip('needs bubblewrap and user namespaces: apt install bubblewrap')
    const place = { directory: process.cwd(), env: process.env as Record<string, string> }
    const program = [process.execPath, join(import.meta.dirname, 'main.ts')]
    const { code, out, err } = await follow(place, program)
    process.stdout.write(out)
    assert.equal(code, 0, err)
    assert.match(out, /^all: \d{3,} cases, \d{3,} equal, \d{3,} invalid, 0 failed$/m)
  },
  { timeoutSeconds: 1_500 },
)
