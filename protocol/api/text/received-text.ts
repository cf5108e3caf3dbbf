// Describes what a site has received of a job's inputs, for `status` and the web console.

import { formatBytes, plural } from '../../base/units.ts'
import type { JobDetail } from '../jobs.ts'

export type ReceivedRow = NonNullable<JobDetail['received']>[number]

export function receivedText({ site, named, offered }: ReceivedRow): string {
  const first = named
    ? `${plural(named.files, 'named file')} (${formatBytes(named.bytes)})`
    : 'the named files'
  return `${site}: ${first}${offered > 0 ? ` and ${plural(offered, 'file')} on use` : ''}`
}

export function namedLinesOf({ named }: ReceivedRow): string[] {
  return named?.paths?.map((path) => `${path} (named)`) ?? []
}
