// Tests that the hashes of a large file are reused for as long as it is unchanged.

import { renameSync, statSync, truncateSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { noLine } from '../../../../cli/base/progress.ts'
import { hashInputs } from '../../../../cli/submit/inputs.ts'
import { noteResult, openHashes } from '../../../../cli/submit/share/file-hashes.ts'
import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import { assert, suite, type Context } from '../../../harness.ts'

const t = suite('cached hashes of large files')
const sizeBytes = 16 * 2 ** 20
/** They differ from the content, which shows that it was not read. */
const hashes = ['a', 'b', 'c', 'd'].map((text) => sha256Hex(text))
const statusOf = (path: string) => statSync(path, { bigint: true })
const edit = (path: string): void => writeFileSync(path, 'x', { flag: 'r+' })

function setUp(ctx: Context, modifiedEpochSeconds = 1e9) {
  const terminal = { env: { HOME: ctx.tmp() }, nowEpochMs: () => Infinity }
  const path = join(ctx.tmp(), 'large')
  writeFileSync(path, '')
  truncateSync(path, sizeBytes)
  utimesSync(path, 0, modifiedEpochSeconds)
  const cached = (file: string) => openHashes('/second', terminal).get(file, statusOf(file))
  return { terminal, path, cached }
}

t('the jobs of other directories and --in reuse them until the file changes', async (ctx) => {
  const { terminal, path, cached } = setUp(ctx)
  openHashes('/first', terminal).set(path, statusOf(path), hashes)
  assert.equal(cached(path), hashes)
  const input = { source: path, path: 'large', executable: 0, sizeBytes } as const
  const [file] = await hashInputs([input], new Map(), noLine, openHashes('/third', terminal))
  assert.equal(file?.chunks, hashes)
  edit(path)
  assert.equal(cached(path), undefined)
})

t('a result is known at once, unless it has changed or its time could hide a change', (ctx) => {
  for (const way of ['plain', 'edited', 'future']) {
    const { terminal, path, cached } = setUp(ctx, way === 'future' ? 4e9 : 1e9)
    const [written, result] = [statusOf(path), `${path}.out`]
    renameSync(path, result)
    if (way === 'edited') edit(result)
    noteResult(terminal, result, written, hashes)
    assert.equal(cached(result), way === 'plain' ? hashes : undefined)
  }
})
