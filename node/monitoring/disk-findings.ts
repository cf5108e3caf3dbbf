// The health checks of stored data: the database, the spool, and their file systems.

import type { Finding } from '../../protocol/api/health.ts'
import { formatBytes } from '../../protocol/base/units.ts'
import { describePublicly } from '../store/damage/damage.ts'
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
    todo: 'check its free space, inodes, quota, mount and export; the site then resumes by itself',
  }
}

export function checkDamage({
  damage = [],
}: HealthFacts): Pick<Finding, 'text' | 'todo' | 'count'> | undefined {
  if (!damage[0]) return undefined
  const more = damage.length > 1 ? ` (and ${damage.length - 1} more)` : ''
  return {
    text: `${describePublicly(damage[0])} is damaged${more}; backups fail until it is repaired`,
    todo: "keep the existing backups, check the disk, and run 'gridnode admin repair'",
    count: damage.length,
  }
}

export function checkSpool({
  spool: { bytes, bytesMax },
}: HealthFacts): Pick<Finding, 'text' | 'todo'> | undefined {
  if (bytes * 10 <= bytesMax * 9) return undefined
  const part = Math.floor((100 * bytes) / bytesMax)
  return {
    text: `inputs and results use ${part}% of staging.spool_max (${formatBytes(bytesMax)})`,
    todo: "raise staging.spool_max, lower staging.keep_results, or run 'gridnode job purge'",
  }
}
