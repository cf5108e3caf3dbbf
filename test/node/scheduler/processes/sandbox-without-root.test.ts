// Runs the sandbox tests for a daemon that is not root, which is the common case. bubblewrap then
// needs user namespaces, and a task's namespace must be entered differently.

import { join } from 'node:path'
import { assert, suite } from '../../../harness.ts'
import { passesWithoutRoot } from '../../../without-root.ts'

const t = suite('sandbox, without root')

t('all sandbox tests pass as an unprivileged user', async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('without root its own tests show it')
  const passed = await passesWithoutRoot(ctx, join(import.meta.dirname, 'sandbox.test.ts'))
  assert.ok(passed > 30, String(passed))
})
