// [SYSTEM-1] Describes the job that packs a compute node's system, and publishes its result.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { clock } from '../../system/clock.ts'
import { Failure } from '../../system/failure.ts'
import { readProgram } from '../../system/program-file.ts'
import { kernelPaths, packedPatterns, type SystemRules } from '../system/contents.ts'
import { omittedMax } from '../system/filter-archive.ts'
import { storeSystem, type SystemRequest } from '../system/published-system.ts'
import { pieceBytes } from '../system/tar-entries.ts'
import { printPackages } from './script.ts'
import type { ServiceJob } from './test-job.ts'

const [archiveName, packagesName] = ['system.tar', 'packages']
const packagesBytesMax = 512 * 2 ** 20
const program = readProgram('./pack.sh', import.meta.url)

/** @param directory the site's data directory */
export function packingJob(
  directory: string,
  rules: SystemRules,
  request: SystemRequest = { include: [], isPreview: false },
): ServiceJob {
  const listedEpochMs = clock.systemNow()
  const pruned = [...kernelPaths, ...rules.noExport, ...rules.licensedPaths]
    .filter((path) => /^\/(usr|lib)\//.test(path))
    .map((path) => `-path ${quotedWord(path.slice(1).replaceAll(/[*?[\\]/g, '\\$&'))}`)
  return {
    script: `gn_tops=${quotedWord(packedPatterns.join(' '))} gn_archive=${archiveName} gn_packages=${packagesName}
set -- ${pruned.join(' -o ')}
${printPackages}
${program}`,
    collect(report, peek, signal) {
      let [start, window] = [0, Buffer.alloc(0)]
      async function read(offset: number, sizeBytes: number): Promise<Buffer> {
        if (offset < start || offset + sizeBytes > start + window.length) {
          signal.throwIfAborted()
          window = Buffer.from(await peek(archiveName, { offset, bytesMax: 4 * pieceBytes }))
          start = offset
          if (window.length < sizeBytes) throw new Failure('archive', 'the archive is incomplete')
        }
        return window.subarray(offset - start, offset - start + sizeBytes)
      }
      async function* packageLines(): AsyncIterable<string[]> {
        const decoder = new TextDecoder()
        for (let [offset, rest] = [0, '']; offset < packagesBytesMax;) {
          signal.throwIfAborted()
          const bytes = await peek(packagesName, { offset, bytesMax: pieceBytes })
          if (bytes.length === 0) return
          offset += bytes.length
          const lines = (rest + decoder.decode(bytes, { stream: true })).split('\n')
          rest = lines.pop()!
          yield lines
        }
        throw new Failure('archive', "the list of the packages' files exceeds 512 MiB")
      }
      const all = (key: string): string[] => report.get(key)?.slice(0, omittedMax) ?? []
      const first = (key: string): string => all(key)[0] ?? ''
      const node = { node: first('node'), arch: first('arch'), packages: first('packages') }
      const omitted = { unreadable: all('unreadable'), mounted: all('mounted') }
      const source = { read, packageLines: packageLines(), rules, ...request }
      return storeSystem(
        directory,
        { origin: { ...node, listedEpochMs, omitted }, ...source },
        signal,
      )
    },
  }
}
