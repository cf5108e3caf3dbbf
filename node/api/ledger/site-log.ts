// Reads one file of a member's Merkle log for the local API, from the local database or from the
// other site.

import type { SiteName } from '../../../protocol/base/ids.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { tileWidth } from '../../../protocol/base/tiles.ts'
import { wholeFile, type FileStream } from '../../http/endpoint.ts'
import { refused, type ApiReason, type Reply } from '../../http/refusal.ts'
import type { LiveLog, LogFile } from '../../ledger/live-log.ts'
import { remoteLog } from '../../ledger/remote-log.ts'
import type { Network } from '../../net/interface.ts'
import { clock } from '../../system/clock.ts'
import { codeOf, messageOf } from '../../system/failure.ts'

interface SiteLogParts {
  readonly self: { readonly site: SiteName }
  readonly liveLog: Pick<LiveLog, 'file'>
  readonly network: Pick<Network, 'fetch'>
}

/** Size of a full bundle of maximum-size statements. */
const fileBytesMax = tileWidth * (2 + limits.statementBytes)

/**
 * API reason for each error code. Other errors, such as a rejection by the other site, map to
 * `conflict`.
 */
const reasons: Readonly<Record<string, ApiReason>> = {
  'unknown-site': 'not_found',
  busy: 'busy',
  EARLY: 'busy',
  'refused:busy': 'busy',
  down: 'peer_down',
  broken: 'peer_down',
  timeout: 'peer_down',
}

/** Exceeds the time for which the daemon withholds its head after startup [DELIVER-8]. */
const earlyMsMax = 30_000
const retryMs = 250

/**
 * Reads a file of the local log. Just after startup it waits for the head, because a browser does
 * not retry a download.
 */
export async function ownLogFile(
  liveLog: Pick<LiveLog, 'file'>,
  path: string,
): Promise<LogFile | undefined> {
  for (let left = earlyMsMax / retryMs; ; left--) {
    try {
      return await liveLog.file(path)
    } catch (error) {
      if (codeOf(error) !== 'EARLY' || left === 0) throw error
    }
    await clock.sleep(retryMs)
  }
}

/** `path` is a tlog-tiles file name: `checkpoint`, `tile/…` or `tile/entries/…`. */
export async function siteLogFile(
  { self, liveLog, network }: SiteLogParts,
  params: { readonly site: SiteName; readonly path: string; readonly signal: AbortSignal },
): Reply<FileStream> {
  const { site, path, signal } = params
  try {
    const bytes =
      site === self.site
        ? (await ownLogFile(liveLog, path))?.bytes
        : await remoteLog(network, site, { signal }).read(path, fileBytesMax)
    if (!bytes) {
      return refused('not_found', `the log of ${site} has no file ${path}`)
    }
    return ok(wholeFile(bytes))
  } catch (error) {
    if (signal.aborted) throw error
    return refused(
      reasons[codeOf(error)] ?? 'conflict',
      `cannot read the log of ${site}: ${messageOf(error)}`,
    )
  }
}
