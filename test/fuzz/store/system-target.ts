// Fuzzes the filter for the archive that a compute node writes of its system.

import { Readable } from 'node:stream'
import { filterArchive } from '../../../node/host/system/filter-archive.ts'
import { selectFiles } from '../../../node/host/system/selection.ts'
import { headerOf } from '../../../node/host/system/tar-entries.ts'
import { tarEnd, tarPadding } from '../../../node/packing/tar.ts'
import { Failure, ignoring } from '../../../node/system/failure.ts'
import { requireThat } from '../require-that.ts'
import type { Target } from '../target.ts'

const rules = { noExport: ['/usr/own'], licensed: ['vasp'], licensedPaths: [] }

/** Each line is an entry, with its text as the content. A directory ends with a slash. */
function archiveOf(lines: string): Buffer {
  const blocks = lines.split('\n', 200).flatMap((name) => {
    const kind = name.endsWith('/') ? 'directory' : 'file'
    const content = Buffer.from(kind === 'file' ? name : '')
    const sizeBytes = content.length
    const header = headerOf({ name, kind, sizeBytes, target: '', mode: 0o755, modifiedSeconds: 0 })
    return [header, content, tarPadding(sizeBytes)]
  })
  return Buffer.concat([...blocks, tarEnd])
}

const seed = `usr/\nusr/bin/\nusr/bin/sh\nusr/own\nusr/../\netc/passwd\nusr/${'x'.repeat(120)}`

export const systemTarget: Target = {
  name: 'system archives',
  cost: 10,
  bytes: true,
  seeds: () => [seed, archiveOf(seed).toString('latin1')],
  async check(input) {
    const archive = input.includes('ustar') ? Buffer.from(input, 'latin1') : archiveOf(input)
    const read = async (offset: number, sizeBytes: number): Promise<Buffer> => {
      if (offset + sizeBytes > archive.length) throw new Failure('archive', 'incomplete')
      return archive.subarray(offset, offset + sizeBytes)
    }
    const paths = new Set<string>()
    const filter = async (): Promise<void> => {
      const packageLines = Readable.from([input.split('\n', 200)])
      const earlier = { packages: [], files: {} }
      const selection = await selectFiles({ read, rules, packageLines, include: ['/'], earlier })
      const inventory = { paths, omitted: {}, offered: [], sizeBytes: 0 }
      let written = 0
      for await (const block of filterArchive(read, { rules, selection }, inventory))
        written += block.length
      requireThat(written % 512 === 0, 'the result has whole blocks')
    }
    await filter().catch(ignoring('archive'))
    const forbidden = /^\/(usr\/own|etc\/passwd)(\/|$)|\/\.\.\//
    requireThat(![...paths].some((path) => forbidden.test(path)), 'no excluded path is packed')
  },
}
