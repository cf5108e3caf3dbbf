// Evaluates a script with a V8 code cache that is written when the process exits. Node's own compile
// cache is taken before a module runs, so every process compiles the functions that it calls again.
//
// Invariant: a cache that is missing, corrupt, outdated or unwritable only costs time. V8 does not
// verify a cache against its source, so the file has a checksum of both.

import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'

/** Each of the first runs adds its functions, because one run, such as `--version`, may call few. */
const trainingRuns = 8
/** The checksum and the number of runs. */
const headerBytes = 8

/**
 * Returns the value of the script.
 *
 * @param cacheFile must be in a directory that no other user can write
 */
export function evaluateCached(filename: string, cacheFile: string | undefined): unknown {
  const source = readFileSync(filename)
  const sourceCrc = crc32(source)
  const cache = cacheFile === undefined ? undefined : readCache(cacheFile, sourceCrc)
  const script = new Script(source.toString(), { filename, cachedData: cache?.code })
  const runs = cache && !script.cachedDataRejected ? cache.runs : 0
  if (cacheFile !== undefined && runs < trainingRuns) {
    process.once('exit', (exitCode) => {
      if (exitCode !== 0) return
      writeCache(cacheFile, sourceCrc, { code: script.createCachedData(), runs: runs + 1 })
    })
  }
  return script.runInThisContext()
}

interface Cache {
  readonly code: Buffer
  readonly runs: number
}

function readCache(file: string, sourceCrc: number): Cache | undefined {
  try {
    const bytes = readFileSync(file)
    const code = bytes.subarray(headerBytes)
    if (bytes.readUInt32LE(0) !== crc32(code, sourceCrc)) return undefined
    return { code, runs: bytes.readUInt32LE(4) }
  } catch {
    return undefined
  }
}

function writeCache(file: string, sourceCrc: number, { code, runs }: Cache): void {
  const header = Buffer.alloc(headerBytes)
  header.writeUInt32LE(crc32(code, sourceCrc), 0)
  header.writeUInt32LE(runs, 4)
  const part = `${file}.${process.pid}-${process.hrtime.bigint()}`
  try {
    try {
      writeFileSync(part, Buffer.concat([header, code]), { mode: 0o600 })
      renameSync(part, file)
    } finally {
      rmSync(part, { force: true })
    }
  } catch {
    // The directory is read-only or over its quota.
  }
}
