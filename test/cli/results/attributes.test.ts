// Tests whether a file may have extended attributes that a task has missed.

import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { loadAddon } from '../../../node/system/addon.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('extended attributes')
const weights = import.meta.resolve('../../../cli/results/check/misses/weights.ts')

t('[HOST-12] any file may have attributes if the addon cannot list them', (ctx) => {
  const path = join(ctx.tmp(), 'plain')
  writeFileSync(path, '')
  const script = `const { mayHaveUserAttributes } = await import(process.argv[1])
    process.stdout.write(String(mayHaveUserAttributes(process.argv[2])))`
  const answer = (...flags: string[]): string =>
    execFileSync(process.execPath, [...flags, '--input-type=module', '-e', script, weights, path], {
      encoding: 'utf8',
    })
  assert.equal(answer('--no-addons'), 'true')
  if (!loadAddon().ok) ctx.skip('needs a C compiler')
  assert.equal(answer(), 'false')
})
