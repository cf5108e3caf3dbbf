// Tests that another user can run the files of a checkout below an inaccessible directory, even if
// they were created with a umask of 077.

import { execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { assert, suite } from './harness.ts'
import type * as readable from './readable-tree.ts'

const t = suite('test helper for readable checkouts')

for (const mode of [0o755, 0o700]) {
  t(
    `another user can run a file of mode ${mode.toString(8)} in a checkout below an inaccessible directory`,
    async (ctx) => {
      if (process.getuid?.() !== 0) ctx.skip('needs root, to change user')
      const closed = ctx.tmp()
      const checkout = join(closed, 'a clone')
      mkdirSync(join(checkout, 'test'), { recursive: true, mode })
      const [module, tool] = [join(checkout, 'test/readable-tree.ts'), join(checkout, 'tool')]
      copyFileSync(join(import.meta.dirname, 'readable-tree.ts'), module)
      chmodSync(module, 0o644)
      writeFileSync(tool, '#!/bin/sh\nid -u\n', { mode })
      const { withReadableCheckout } = (await import(module)) as typeof readable
      const [command = '', ...args] = withReadableCheckout(ctx)
      const nobody = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups']
      const out = execFileSync(command, [...args, ...nobody, tool], { encoding: 'utf8' })
      assert.equal(out, '65534\n')
      assert.equal(
        [closed, tool].map((path) => statSync(path).mode & 0o777),
        [0o700, mode],
      )
    },
  )
}
