// Reads one file of a member's log for the local API: from the database, or from the other site.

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

export interface SiteLogParts {
  readonly self: { readonly site: SiteName }
  readonly liveLog: Pick<LiveLog, 'file'>
  readonly network: Pick<Network, 'fetch'>
}

/** A full bundle of the largest statements. */
const fileBytesMax = tileWidth * (2 + limits.statementBytes)

/** The reason in the API for each failure; `conflict` when the other site has refused. */
const reasons: Readonly<Record<string, ApiReason>> = {
  'unknown-site': 'not_found',
  busy: 'busy',
  EARLY: 'busy',
  'refused:busy': 'busy',
  down: 'peer_down',
  broken: 'peer_down',
  timeout: 'peer_down',
}

/** Longer than a node that has started keeps its head to itself [DELIVER-8]. */
const earlyMsMax = 30_000
const askAgainMs = 250

/** Waits for the head of a node that has just started: a browser asks for a download only once. */
export async function ownLogFile(
  liveLog: Pick<LiveLog, 'file'>,
  path: string,
): Promise<LogFile | undefined> {
  for (let left = earlyMsMax / askAgainMs; ; left--) {
    try {
      return await liveLog.file(path)
    } catch (error) {
      if (codeOf(error) !== 'EARLY' || left === 0) throw error
    }
    await clock.sleep(askAgainMs)
  }
}

/** `path` as tlog-tiles names files: `checkpoint`, `tile/…` or `tile/entries/…`. */
export async function siteLogFile(
  { self, liveLog, network }: SiteLogParts,
  asked: { readonly site: SiteName; readonly path: string; readonly signal: AbortSignal },
): Reply<FileStream> {
  const { site, path, signal } = asked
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
    return refused(reasons[codeOf(error)] ?? 'conflict', `the log of ${site}: ${messageOf(error)}`)
  }
}
