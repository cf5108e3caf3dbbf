// The current version opens the data of every release with the same jobs, ledgers and allocations,
// and has the documented commands, options and fields. It needs a directory of such data, with a
// program `check`. Without one, node/migrations/stored-site.test.ts still opens a stored site.

import { existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { run } from '../e2e/command.ts'
import { program } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'

const t = suite('data of released gridnode versions')
const checkout = join(import.meta.dirname, '..', '..')
const releasedData =
  process.env['GRIDNODE_TEST_RELEASED_DATA'] ||
  [join(checkout, '../shared/released')].find((path) => existsSync(join(path, 'check')))

if (releasedData !== undefined) {
  t('data written by released versions opens with the same content', async (ctx) => {
    // `check` expects a checkout. This one has the compiled program, which needs no set-up.
    const cwd = ctx.tmp()
    mkdirSync(join(cwd, 'cli'))
    writeFileSync(join(cwd, 'cli/setup'), '')
    symlinkSync(program, join(cwd, 'cli/gridnode'))
    for (const name of ['docs', 'node_modules']) symlinkSync(join(checkout, name), join(cwd, name))
    const check = resolve(releasedData, 'check')
    const { code, out, err } = await run(check, [], { cwd, timeoutMs: 1_100_000 })
    assert.equal(code, 0, out + err)
    for (const name of readdirSync(releasedData).filter((one) => /^\d+$/.test(one)))
      assert.match(out, `version ${name}: data of`)
  })
}
