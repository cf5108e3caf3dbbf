// The health check of the file systems of the data directory and of `staging.jobs`.

import { formatBytes } from '../../protocol/base/units.ts'
import type { Finding } from '../http/api/health.ts'
import type { HealthFacts } from './health-facts.ts'

export function checkDisks({
  diskBytesFree,
  jobsFault,
}: HealthFacts): Pick<Finding, 'text' | 'todo'> | undefined {
  if (diskBytesFree !== undefined && diskBytesFree < 2 ** 30) {
    return {
      text:
        `the data directory has only ${formatBytes(diskBytesFree)} of free disk space; the ` +
        'daemon stops when the disk is full',
      todo: 'free some disk space, or lower staging.spool_max',
    }
  }
  if (jobsFault === undefined) return undefined
  return {
    text: `the site accepts no work: ${jobsFault}`,
    todo: 'free some space there, or check its quota and mount; the site then resumes by itself',
  }
}
