// Runs the periodic work for the site's users: ends lapsed logins, rechecks project membership,
// removes files that users have left in `people/`, and completes erasures.

import type { ChunkStore } from '../staging/chunk-store.ts'
import { clock } from '../system/clock.ts'
import type { Logger } from '../system/logger.ts'
import type { Logins } from './logins.ts'
import { collectErasedFiles } from './remove-user.ts'
import type { Users } from './users.ts'

const intervalMs = 60_000

interface UserMaintenance {
  /** Starts a round immediately, for example after a reload. */
  run(): void
  stop(): void
}

export function openUserMaintenance({
  users,
  logins,
  chunks,
  directory,
  logger,
}: {
  readonly users: Users
  readonly logins: Pick<Logins, 'endLapsed'>
  readonly chunks: ChunkStore
  readonly directory: string
  readonly logger: Logger
}): UserMaintenance {
  let isStopped = false
  let reported = ''
  const round = async (): Promise<void> => {
    await logins.endLapsed()
    const jobs = await users.recheckMembers()
    if (jobs.length > 0) logger.info('jobs were held because their owners left a project', { jobs })
    const left = users.removeStrayFiles()
    if (left.length > 0 && left.join() !== reported) {
      logger.warn('people/ contains non-empty directories; remove them as root', { left })
    }
    reported = left.join()
    await collectErasedFiles(directory, chunks)
  }
  const run = (): void => {
    timer.stop()
    if (isStopped) return
    void round()
      .catch((error: unknown) => logger.warn('user maintenance failed', { error }))
      .finally(() => {
        timer.stop()
        if (!isStopped) timer = clock.after(intervalMs, run)
      })
  }
  let timer = clock.after(0, run)
  return {
    run,
    stop() {
      isStopped = true
      timer.stop()
    },
  }
}
