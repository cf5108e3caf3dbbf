// [SYSTEM-1] Describes the job that packs a compute node's system, and publishes its result.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { clock } from '../../system/clock.ts'
import { Failure } from '../../system/failure.ts'
import { readProgram } from '../../system/program-file.ts'
import { kernelPaths, packedPatterns, type SystemRules } from '../system/contents.ts'
import { omittedMax, pieceBytes } from '../system/filter-archive.ts'
import { storeSystem } from '../system/published-system.ts'
import { printPackages } from './script.ts'
import type { ServiceJob } from './test-job.ts'

const archiveName = 'system.tar'
const program = readProgram('./pack.sh', import.meta.url)

/** @param directory the site's data directory */
export function packingJob(directory: string, rules: SystemRules): ServiceJob {
  const listedEpochMs = clock.systemNow()
  const pruned = [...kernelPaths, ...rules.noExport, ...rules.licensedPaths]
    .filter((path) => /^\/(usr|lib)\//.test(path))
    .map((path) => `-path ${quotedWord(path.slice(1).replaceAll(/[*?[\\]/g, '\\$&'))}`)
  return {
    script: `gn_tops=${quotedWord(packedPatterns.join(' '))} gn_archive=${archiveName}
set -- ${pruned.join(' -o ')}
${printPackages}
${program}`,
    collect(report, peek, signal) {
      let [start, window] = [0, Buffer.alloc(0)]
      async function read(offset: number, sizeBytes: number): Promise<Buffer> {
        if (offset + sizeBytes > start + window.length) {
          signal.throwIfAborted()
          window = Buffer.from(await peek(archiveName, { offset, bytesMax: 4 * pieceBytes }))
          start = offset
          if (window.length < sizeBytes) throw new Failure('archive', 'the archive is incomplete')
        }
        return window.subarray(offset - start, offset - start + sizeBytes)
      }
      const all = (key: string): string[] => report.get(key)?.slice(0, omittedMax) ?? []
      const first = (key: string): string => all(key)[0] ?? ''
      const node = { node: first('node'), arch: first('arch'), packages: first('packages') }
      const omitted = { unreadable: all('unreadable'), mounted: all('mounted') }
      return storeSystem(directory, { ...node, listedEpochMs, omitted, read, rules }, signal)
    },
  }
}
