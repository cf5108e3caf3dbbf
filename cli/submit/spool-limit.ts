// Rejects inputs that exceed the site's spool limit before they are read.

import { formatBytes } from '../../protocol/base/units.ts'
import type { Context } from '../base/command.ts'
import { CommandFailure, failure } from '../base/failure.ts'

/** Smaller inputs are read quickly, and the upload reports a full spool. */
const uncheckedBytesMax = 64 * 2 ** 20

export async function checkSpoolLimit({ client }: Context, sizeBytes: number): Promise<void> {
  if (sizeBytes <= uncheckedBytesMax) return
  const info = await client()
    .call('GET /v1/info')
    .catch((error: unknown) => {
      // A dry run needs no daemon.
      if (error instanceof CommandFailure) return undefined
      throw error
    })
  if (info?.spoolBytesMax === undefined || sizeBytes <= info.spoolBytesMax) return
  throw failure(
    'bad_inputs',
    `the inputs total ${formatBytes(sizeBytes)}, which exceeds this site's limit of ` +
      `${formatBytes(info.spoolBytesMax)}; reduce them, or ask the administrator to raise ` +
      'staging.spool_max',
  )
}
