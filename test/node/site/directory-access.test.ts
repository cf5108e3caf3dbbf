// Tests that the users of a shared socket can access the socket and the files that their commands
// read.

import { chmodSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { grantAccess } from '../../../node/site/directory-access.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('access to the data directory')

for (const [mode, expected] of [
  [0o600, [0o700, 0o600, 0o700, 0o600, 0o600]],
  [0o660, [0o710, 0o644, 0o755, 0o644, 0o600]],
  [0o666, [0o711, 0o644, 0o755, 0o644, 0o600]],
] as const) {
  t(
    `files in the data directory get permissions that correspond to socket mode ${mode.toString(8)}`,
    (ctx) => {
      const parent = ctx.tmp()
      chmodSync(parent, 0o700)
      const directory = join(parent, 'data')
      mkdirSync(join(directory, 'templates'), { recursive: true, mode: 0o700 })
      for (const name of ['job-defaults', 'templates/count.sh', 'gridnode.toml']) {
        writeFileSync(join(directory, name), '', { mode: 0o600 })
      }
      const fixes = grantAccess(directory, { mode, gid: statSync(directory).gid })
      assert.equal(
        ['', 'job-defaults', 'templates', 'templates/count.sh', 'gridnode.toml'].map(
          (name) => statSync(join(directory, name)).mode & 0o777,
        ),
        [...expected],
      )
      assert.equal(
        fixes.filter((fix) => fix.includes(parent)),
        mode === 0o600 ? [] : [`chmod go+x ${parent}`],
      )
    },
  )
}
