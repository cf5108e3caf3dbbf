// Runs the periodic work for the site's users: rechecks project membership, removes files that
// users have left in `people/`, and completes erasures.

import type { ChunkStore } from '../staging/chunk-store.ts'
import { clock } from '../system/clock.ts'
import type { Report } from '../system/logger.ts'
import type { People } from './users.ts'
import { collectErasedFiles } from './remove-user.ts'

const intervalMs = 60_000

export interface PeopleUpkeep {
  /** Starts a round now, such as after a reload. */
  look(): void
  stop(): void
}

export function openPeopleUpkeep(
  { people, chunks, directory, report }: {
    readonly people: People; readonly chunks: ChunkStore; readonly directory: string
    readonly report: Report
  },
): PeopleUpkeep {
  let isStopped = false
  let reported = ''
  const round = async (): Promise<void> => {
    const jobs = await people.recheckMembers()
    if (jobs.length > 0) report.info('jobs were held because their owners left a project', { jobs })
    const left = people.removeStrayFiles()
    if (left.length > 0 && left.join() !== reported) {
      report.warn('people/ has directories that are not empty; remove them as root', { left })
    }
    reported = left.join()
    await collectErasedFiles(directory, chunks)
  }
  const look = (): void => {
    timer.stop()
    if (isStopped) return
    void round().catch((error: unknown) => report.warn('cannot recheck the users', { error }))
      .finally(() => {
        timer.stop()
        if (!isStopped) timer = clock.after(intervalMs, look)
      })
  }
  let timer = clock.after(0, look)
  return {
    look,
    stop() {
      isStopped = true
      timer.stop()
    },
  }
}
