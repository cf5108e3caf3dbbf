// Runs the sandbox tests for a node that is not root, as most are. bubblewrap then needs user
// namespaces, and the namespace of a task cannot be entered in the same way.
// full suite only
// takes 50 s

import { join } from 'node:path'
import { assert, suite } from '../../../harness.ts'
import { passesWithoutRoot } from '../../../without-root.ts'

const t = suite('sandbox, without root')

t('all of it works', async (ctx) => {
  if (process.getuid?.() !== 0) ctx.skip('without root its own tests show it')
  const passed = await passesWithoutRoot(ctx, join(import.meta.dirname, 'sandbox.test.ts'))
  assert.ok(passed > 30, String(passed))
})
