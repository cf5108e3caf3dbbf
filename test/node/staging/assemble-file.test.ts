// Assembling a file of a tree outside the chunk store.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openAssembler } from '../../../node/staging/assemble-file.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { assert, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'
import { openSite, wireTo, type Wire } from './sites.ts'

const t = suite('assembling a file from chunks')

t(
  'resumes an interrupted transfer, fetches no chunk twice and bypasses the chunk store',
  async (ctx) => {
    const [from, here] = [await openSite(ctx), await openSite(ctx)]
    const [first, second] = [randomBytes(limits.chunkBytes), randomBytes(limits.chunkBytes)]
    const content = Buffer.concat([first, first, second, randomBytes(10)])
    const [original, path] = [join(from.directory, 'original'), join(here.directory, 'copy')]
    writeFileSync(original, content)
    const file = await from.store.addFile(original, 'file')
    const assemble = (source: Wire): Promise<void> =>
      openAssembler(here.store, { source, scope: 'in/test' })({
        file,
        path,
        signal: ctx.signal,
        onBytes: () => undefined,
      })
    const cut = wireTo(from.store, { cutAfterBytes: 1.5 * limits.chunkBytes })
    assert.match(await assemble(cut).then(String, String), /interrupted/)
    const wire = wireTo(from.store)
    await assemble(wire)
    assert.equal(wire.asked, file.chunks.slice(2))
    assert.ok(readFileSync(path).equals(content))
    assert.equal(here.store.usage().bytes, 0)
  },
)
