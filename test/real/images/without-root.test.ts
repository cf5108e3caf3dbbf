// Runs the image tests for a daemon that is not root, in which bubblewrap uses user namespaces.

import { join } from 'node:path'
import { suite } from '../../harness.ts'
import { passesWithoutRoot } from '../../without-root.ts'

const t = suite('images, without root')

for (const path of ['unpack.test.ts', 'embedded.test.ts']) {
  t(path, async (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('the tests themselves run without root')
    await passesWithoutRoot(ctx, join(import.meta.dirname, path))
  })
}
