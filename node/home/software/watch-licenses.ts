// [EXPORT-4] Keeps the paths of the licensed modules current.

import { join } from 'node:path'
import { clock } from '../../system/clock.ts'
import { messageOf } from '../../system/failure.ts'
import type { Logger } from '../../system/logger.ts'
import { readCached, writeCached } from './layer-store.ts'
import type { Survey, SurveyRequest } from './licensed-paths.ts'
import type { RunPacker } from './packers.ts'

interface WatchParts {
  readonly directory: string
  request(): SurveyRequest
  readonly run: RunPacker
  readonly logger: Pick<Logger, 'warn'>
  readonly signal: AbortSignal
}

interface Search {
  readonly key: string
  readonly epochMs: number
  readonly paths: Promise<readonly string[]>
}

const surveyMs = 5 * 60_000

/** The result returns the paths from a search that started after `sinceEpochMs`, and rejects if that failed. */
export function watchLicenses(
  parts: WatchParts,
): (sinceEpochMs?: number) => Promise<readonly string[]> {
  const { logger, signal } = parts
  const file = join(parts.directory, 'licensed')
  let [finished, running]: (Search | undefined)[] = []
  let warned = ''
  const survey = async (request: SurveyRequest): Promise<readonly string[]> => {
    const earlier = await readCached<Survey['evaluations']>(file)
    const { paths, unresolved, evaluations } = await parts.run('survey', { ...request, earlier })
    await writeCached(file, evaluations)
    const files = unresolved.slice(0, 20).join(' ')
    if (files !== '' && files !== warned) {
      logger.warn(
        'cannot evaluate licensed modulefiles; add their installations to data.no_export',
        { files },
      )
    }
    warned = files
    return paths
  }
  const current = async (sinceEpochMs = 0): Promise<readonly string[]> => {
    const request = parts.request()
    if (request.licensed.length === 0) return []
    const key = JSON.stringify(request)
    const usable = [finished, running].find(
      (one) => one?.key === key && one.epochMs >= sinceEpochMs,
    )
    if (usable) return usable.paths
    if (running) return Promise.allSettled([running.paths]).then(() => current(sinceEpochMs))
    const search = (running = { key, epochMs: clock.systemNow(), paths: survey(request) })
    try {
      await search.paths
      finished = search
    } catch (error) {
      finished = undefined
      if (!signal.aborted)
        logger.warn('cannot locate the licensed modules, so no software is exported', {
          error: messageOf(error),
        })
    }
    running = undefined
    return search.paths
  }
  const renew = (): void => void (running ?? Promise.allSettled([current(clock.systemNow())]))
  const timer = clock.every(surveyMs, renew)
  signal.addEventListener('abort', () => timer.stop())
  renew()
  return current
}
