// Reads another member's Merkle log from its daemon, file by file. Invariants: every read has a
// timeout and a size limit. The caller must verify the data.

import type { SiteName } from '../../protocol/base/ids.ts'
import { parseTilePath } from '../../protocol/base/tiles.ts'
import { failure } from '../net/failure.ts'
import type { Network } from '../net/interface.ts'
import { clock } from '../system/clock.ts'
import { codeOf } from '../system/failure.ts'
import { fileAbsent, filePresent, logHeader } from './peer-log.ts'

/** The interface through which the verifier reads logs. */
interface RemoteLog {
  readonly name: string
  /**
   * Returns at most `bytesMax` + 1 bytes of a file, so that an oversized file is detected;
   * undefined if the file does not exist. Throws a Failure: `down`, `broken`, `timeout`, `aborted`,
   * `unknown-site`, `malformed`, `busy`, `refused:…`.
   */
  read(path: string, bytesMax: number): Promise<Uint8Array | undefined>
}

export interface RemoteLogOptions {
  readonly signal?: AbortSignal
  /** Timeout for one file, including retries while the site is busy. */
  readonly fileMs?: number
  /** Delay between attempts while the site is busy. */
  readonly busyMs?: number
}

const fileMsDefault = 20_000
const busyMsDefault = 500
const textPattern =
  /^(checkpoint|decided|decisions|pruned|snapshot\/[1-9][0-9]{0,15}(\/[0-9]{1,6})?)$/

export function remoteLog(
  network: Pick<Network, 'fetch'>,
  site: SiteName,
  options: RemoteLogOptions = {},
): RemoteLog {
  const { signal, fileMs = fileMsDefault, busyMs = busyMsDefault } = options
  return {
    name: site,
    async read(path, bytesMax) {
      if (!textPattern.test(path) && !parseTilePath(path)) return undefined
      const timeout = clock.deadline(fileMs)
      const stop = signal ? AbortSignal.any([signal, timeout]) : timeout
      const busy = (cause: unknown): Error =>
        failure('busy', `${site} is rate-limiting reads of its ledger; try again later`, cause)
      for (let wasBusy = false; ; wasBusy = true) {
        try {
          return await fetchFile(network.fetch(site, logHeader(path), stop), bytesMax)
        } catch (error) {
          if (timeout.aborted && !signal?.aborted) {
            if (wasBusy) throw busy(error)
            throw failure('timeout', `${site} did not return ${path} within ${fileMs} ms`, error)
          }
          if (codeOf(error) !== 'refused:busy') throw error
          await clock.sleep(busyMs, stop).catch((cause: unknown) => {
            throw timeout.aborted && !signal?.aborted
              ? busy(error)
              : failure('aborted', 'reading the ledger was aborted', cause)
          })
        }
      }
    },
  }
}

async function fetchFile(
  stream: AsyncIterable<Uint8Array>,
  bytesMax: number,
): Promise<Uint8Array | undefined> {
  const parts: Uint8Array[] = []
  let size = 0
  for await (const part of stream) {
    // Copies the part, which is valid only until the next one is requested.
    parts.push(new Uint8Array(part))
    size += part.length
    // Allows one byte for the response type and one to detect an oversized file.
    if (size > bytesMax + 1) break
  }
  const bytes = Buffer.concat(parts)
  if (bytes[0] === fileAbsent && bytes.length === 1) return undefined
  if (bytes[0] !== filePresent) throw failure('malformed', 'expected a ledger file')
  return bytes.subarray(1, bytesMax + 2)
}
