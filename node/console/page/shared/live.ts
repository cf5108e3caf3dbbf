// Keeps what a page shows as it is at the node: one question waits there for changes, and each
// answer that is shown is then asked for again. One page of a browser asks and tells the others,
// because browsers open six connections to an address for all their windows.
//
// Invariants: a hidden page asks nothing. An answer that is there stays until the next one has
// come, so nothing jumps or blinks. After an error the waits grow up to half a minute.

import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import type { ChangedJobs, ChangesResponse, SessionResponse } from '../../../http/api/console.ts'
import { withQuery } from './route.ts'
import { ask, Refused } from './session.ts'
import { ageMaxMs, restMs, whileSeen } from './while-visible.ts'

export interface Answered<Answer> {
  readonly value?: Answer
  readonly error?: Refused
}

/** Told of the jobs that have changed; undefined: any may have. `isNow`: a person waits for it. */
const listeners = new Set<(jobs?: ChangedJobs, isNow?: true) => void>()
const lossListeners = new Set<() => void>()
let lostSinceEpochMs = 0

const retryMs = [1_000, 2_000, 5_000, 15_000, 30_000]
const waitSeconds = 25

/** Of the pages of this site in this browser, and not of another site behind the same server. */
const room = `gridnode ${new URL('.', location.href).pathname}`
const others = new BroadcastChannel(room)

/** What the page that asks tells the others. */
interface News {
  readonly at: string
  /** What has changed after `since`. */
  readonly since: string
  readonly jobs?: ChangedJobs | undefined
  /** 0: the node answers. */
  readonly lostSinceEpochMs: number
}
let latest: News = { at: '', since: '', lostSinceEpochMs: 0 }
/** What the answers in this page are from. */
let shownAt = ''

/** @throws Refused when this browser is logged out */
export async function watchChanges({ at = '' }: SessionResponse): Promise<never> {
  // Another page may have told more by now.
  if (latest.at === '') [latest, shownAt] = [{ ...latest, at }, at]
  others.addEventListener('message', ({ data }) => hear(data as News))
  document.addEventListener('visibilitychange', () => hear(latest))
  return whileSeen(document, (signal) =>
    navigator.locks.request(room, { signal }, () => askForChanges(signal)),
  )
}

async function askForChanges(signal: AbortSignal): Promise<never> {
  const tell = (news: News): void => {
    others.postMessage(news)
    hear(news)
  }
  let failures = 0
  for (;;) {
    try {
      const wait = latest.at === '' ? '' : waitSeconds
      const question = { wait, since: latest.at, pages: await pagesSeen() }
      const askedMs = performance.now()
      const { at, jobs } = await ask<ChangesResponse>(withQuery('v1/view/changes', question), {
        signal,
      })
      tell({ at, since: latest.at, jobs, lostSinceEpochMs: 0 })
      failures = 0
      await sleep(restMs(performance.now() - askedMs), signal)
    } catch (error) {
      if (signal.aborted || (error instanceof Refused && error.code === 'no_login')) throw error
      tell({ ...latest, lostSinceEpochMs: latest.lostSinceEpochMs || Date.now() })
      await sleep(retryMs[Math.min(failures++, retryMs.length - 1)]!, signal)
    }
  }
}

/** Each that is seen has the lock, or waits for it. */
async function pagesSeen(): Promise<number> {
  const { held = [], pending = [] } = await navigator.locks.query()
  return [...held, ...pending].filter(({ name }) => name === room).length
}

function hear(news: News): void {
  latest = news
  setLoss(news.lostSinceEpochMs)
  if (news.lostSinceEpochMs > 0) {
    // An answer may have been asked for in vain.
    shownAt = ''
  } else if (document.visibilityState === 'visible' && news.at !== shownAt) {
    // A page that was hidden has missed some.
    const jobs = news.since === shownAt ? news.jobs : undefined
    shownAt = news.at
    for (const tell of listeners) tell(jobs)
  }
}

/** After something was done here that changes what the page shows. */
export function lookAgain(): void {
  for (const tell of listeners) tell(undefined, true)
}

function sleep(milliseconds: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const stop = (): void => {
      clearTimeout(timer)
      reject(signal.reason as Error)
    }
    const timer = setTimeout(() => {
      signal.removeEventListener('abort', stop)
      resolve()
    }, milliseconds)
    signal.addEventListener('abort', stop)
    if (signal.aborted) stop()
  })
}

function setLoss(sinceEpochMs: number): void {
  if (lostSinceEpochMs === sinceEpochMs) return
  lostSinceEpochMs = sinceEpochMs
  for (const tell of lossListeners) tell()
}

/** Tells a page that is seen when jobs have changed; gives what ends that. */
export function onNews(tell: (jobs?: ChangedJobs) => void): () => void {
  listeners.add(tell)
  return () => void listeners.delete(tell)
}

/** Since when the node does not answer; 0: it does. */
export function useLoss(): number {
  const [since, setSince] = useState(lostSinceEpochMs)
  useEffect(() => {
    const tell = (): void => setSince(lostSinceEpochMs)
    lossListeners.add(tell)
    return () => void lossListeners.delete(tell)
  }, [])
  return since
}

/**
 * @param everyMs also asks so often, for what no job changes; from a minute on, not more often
 * @param more what else is asked by then, behind the path
 */
export function useAnswer<Answer>(
  path: string,
  everyMs = 0,
  more = (): string => '',
): Answered<Answer> {
  const [answered, setAnswered] = useState<Answered<Answer> & { readonly path: string }>({ path })
  // Before the page is painted, so that the site answers meanwhile.
  useLayoutEffect(() => {
    const stop = new AbortController()
    let [isAsking, isStale, answeredMs] = [false, false, -Infinity]
    const look = async (): Promise<void> => {
      isStale = true
      if (isAsking) return
      isAsking = true
      while (isStale && !stop.signal.aborted) {
        isStale = false
        try {
          const value = await ask<Answer>(`${path}${more()}`, { signal: stop.signal })
          answeredMs = performance.now()
          if (!stop.signal.aborted) setAnswered({ path, value })
        } catch (error) {
          // A node that does not answer is told of in one place, and what was shown stays.
          if (error instanceof Refused && !stop.signal.aborted) setAnswered({ path, error })
        }
      }
      isAsking = false
    }
    let later: ReturnType<typeof setTimeout> | undefined
    let dueMs = Infinity
    const tell = (): void => {
      clearTimeout(later)
      dueMs = Infinity
      void look()
    }
    const tellIfSeen = (): void => {
      if (document.visibilityState === 'visible') tell()
      // It asks once it is seen.
      else shownAt = ''
    }
    const follow = (jobs?: ChangedJobs, isNow?: true): void => {
      clearTimeout(later)
      dueMs = Math.min(dueMs, answeredMs + ageMaxMs(path, jobs, everyMs))
      const inMs = dueMs - performance.now()
      if (isNow || inMs <= 0) tell()
      else later = setTimeout(tellIfSeen, inMs)
    }
    listeners.add(follow)
    const timer =
      everyMs > 0
        ? setInterval(() => {
            if (document.visibilityState === 'visible') tell()
          }, everyMs)
        : undefined
    tell()
    return () => {
      stop.abort()
      listeners.delete(follow)
      clearInterval(timer)
      clearTimeout(later)
    }
  }, [path, everyMs])
  return answered.path === path ? answered : {}
}
