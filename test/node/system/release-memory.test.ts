// Tests that the daemon's timer collects old garbage without any pressure from allocations.

import { spawnSync } from 'node:child_process'
import { assert, suite } from '../../harness.ts'

const t = suite('release of memory')

const program = `
import { getHeapSpaceStatistics } from 'node:v8'
import { releaseMemoryRegularly } from '${import.meta.resolve('../../../node/system/release-memory.ts')}'
const old = () => getHeapSpaceStatistics().find((one) => one.space_name === 'old_space').space_used_size
releaseMemoryRegularly({ warn: console.log }, 50)
const [before, objects] = [old(), []]
while (old() < 3 * before) for (let count = 0; count < 10_000; count++) objects.push({ count })
objects.length = 0
setInterval(() => old() < 2 * before && process.exit(), 50)
`

t('an old generation that has grown is collected', () => {
  // V8 itself would collect after some seconds without any work, which a busy daemon never has.
  const options = ['--no-memory-reducer', '--input-type=module', '--eval', program]
  const ran = spawnSync(process.execPath, options, { encoding: 'utf8', timeout: 120_000 })
  assert.equal([ran.status, ran.stdout], [0, ''], ran.stderr)
})
