// The health checks of stored data: the database, the spool, and their file systems.

import type { Finding } from '../../protocol/api/health.ts'
import { formatBytes, plural } from '../../protocol/base/units.ts'
import type { Config } from '../config/config.ts'
import type { ChunkStore } from '../staging/chunk-store.ts'
import { databaseFiles, describePublicly, rebuildSteps } from '../store/damage/damage.ts'
import type { HealthFacts } from './health-facts.ts'

/** Leaves the administrator of a shared site time to act. */
const sharedFreeBytesMin = 2 ** 30

export const diskChecks = {
  disk: checkDisks,
  damage: checkDamage,
  spool: checkSpool,
  checksums: ({ corruptChunks: count }: HealthFacts) =>
    count
      ? {
          text: `${plural(count, 'stored piece')} of inputs or results failed the checksum since the daemon started`,
          todo: 'check the disk of staging.directory, and then restart the daemon',
          count,
        }
      : undefined,
  log: ({ logOutage }: HealthFacts) =>
    logOutage && {
      text: `the log cannot be written, and has lost ${plural(logOutage.lines, 'line')}: ${logOutage.cause}`,
      todo: 'free space on the disk of the log; if its reader has ended, restart the daemon',
      count: logOutage.lines,
    },
}

function checkDisks({
  self,
  diskBytesFree = Infinity,
  diskReserve: { reserveBytes, unusedBytes } = { reserveBytes: 0, unusedBytes: 0 },
  jobsFault,
}: HealthFacts): Pick<Finding, 'text' | 'todo'> | undefined {
  // A personal site lives in a small home directory, and works as long as its reserve is free.
  const bytesMin = self.accounts?.ownSites?.length ? reserveBytes : sharedFreeBytesMin
  // Cached data may fill the disk up to the reserve, but makes way only for other job data.
  if (diskBytesFree + unusedBytes < bytesMin || 2 * diskBytesFree < reserveBytes) {
    return {
      text:
        `the data directory has only ${formatBytes(diskBytesFree)} of free disk space, and ` +
        `needs ${formatBytes(bytesMin)}; the daemon stops when the disk is full`,
      todo: 'free some disk space, or lower staging.spool_max',
    }
  }
  if (jobsFault === undefined) return undefined
  return {
    text: `the site accepts no work: ${jobsFault}`,
    todo: 'check its free space, inodes, quota, mount and export; the site then resumes by itself',
  }
}

function checkDamage({
  damage = [],
}: HealthFacts): Pick<Finding, 'text' | 'todo' | 'count'> | undefined {
  if (!damage[0]) return undefined
  const more = damage.length > 1 ? ` (and ${damage.length - 1} more)` : ''
  const hasFile = damage.some(({ table }) => table === databaseFiles)
  const steps = hasFile ? rebuildSteps : "run 'gridnode admin repair'"
  return {
    text: `${describePublicly(damage[0])} is damaged${more}; backups fail until it is repaired`,
    todo: `keep the existing backups, check the disk, and ${steps}`,
    count: damage.length,
  }
}

/** Without a configured limit, unused chunks count as free space. */
export function spoolUsage(chunks: ChunkStore, { staging }: Config): HealthFacts['spool'] {
  const { bytes, bytesMax } = chunks.usage()
  return { bytes: staging.spoolBytesMax === undefined ? chunks.retainedBytes() : bytes, bytesMax }
}

function checkSpool({
  quotaBytes,
  hasLostChunks,
  nextJobsDirectory,
  spool: { bytes, bytesMax },
}: HealthFacts): Pick<Finding, 'text' | 'todo'> | undefined {
  if (quotaBytes !== undefined) {
    return {
      text: `a disk quota limits job data to about ${formatBytes(quotaBytes)}; the site does not bid for jobs that need more`,
      todo:
        'set staging.directory to a larger file system, or free or raise the quota; the site ' +
        "tries again by itself, or at once after 'gridnode admin reload'",
    }
  }
  if (hasLostChunks) {
    return {
      text: 'stored inputs or results have disappeared from the spool within the last day',
      todo: 'exempt staging.directory from the scratch cleaner, or lower staging.keep_results below its age limit',
    }
  }
  if (nextJobsDirectory !== undefined) {
    return {
      text: `the job directory moves to ${nextJobsDirectory} once the site has no tasks or kept results`,
      todo: 'wait, or drain a site that is never idle; the daemon then restarts by itself',
    }
  }
  if (bytes * 10 <= bytesMax * 9) return undefined
  const part = Math.floor((100 * bytes) / bytesMax)
  return {
    text: `inputs and results use ${part}% of staging.spool_max (${formatBytes(bytesMax)})`,
    todo: "add disk space or raise staging.spool_max, lower staging.keep_results, or run 'gridnode job purge'",
  }
}
