// Rejects inputs that exceed the site's spool limit before they are read.

import { formatBytes } from '../../protocol/base/units.ts'
import type { Context } from '../base/command.ts'
import { failure } from '../base/failure.ts'
import { daemonInfo } from './preflight.ts'

/** Smaller inputs are read quickly, and the upload reports a full spool. */
const uncheckedBytesMax = 64 * 2 ** 20

/** @param largest names the input that the user should look at first */
export async function checkSpoolLimit(
  context: Context,
  sizeBytes: number,
  largest?: string,
): Promise<void> {
  if (sizeBytes <= uncheckedBytesMax) return
  const info = await daemonInfo(context)
  if (!info || sizeBytes <= info.spoolBytesMax) return
  throw failure(
    'bad_inputs',
    `the inputs${largest === undefined ? '' : ` with ${largest}`} total ${formatBytes(sizeBytes)}, ` +
      `which exceeds this site's limit of ${formatBytes(info.spoolBytesMax)}; reduce them, pass ` +
      'them by URL, or give the site more space (staging.directory, staging.spool_max)',
  )
}
