// Keeps the displayed data current: one long poll waits for changes, and the displayed responses
// are then requested again. One tab polls and notifies the others, because browsers allow only six
// connections per host across all tabs.
//
// Invariants: a hidden page sends no requests. A response stays visible until the next one arrives,
// so the page does not flicker. After an error, the retry delay grows to 30 seconds.

import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import type { ChangedJobs, SessionResponse } from '../../../../protocol/api/console.ts'
import type { AnyArgs, ArgsList, QueryOf } from '../../../../protocol/api/route-request.ts'
import { call, callAny, Refused, withoutEmpty, type ApiRoute, type Received } from './session.ts'
import { ageMaxMs, restMs, whileVisible } from './while-visible.ts'

interface ResponseState<Body> {
  readonly value?: Body
  readonly error?: Refused
}

/**
 * Listeners receive the changed jobs, or undefined if any may have changed. `isNow` means that a
 * user is waiting.
 */
const listeners = new Set<(jobs?: ChangedJobs, isNow?: true) => void>()
const lossListeners = new Set<() => void>()
let lostSinceEpochMs = 0

const retryMs = [1_000, 2_000, 5_000, 15_000, 30_000]
const waitSeconds = 25

/** Lock and channel name. It includes the path, to separate sites behind the same web server. */
const channelName = `gridnode ${new URL('.', location.href).pathname}`
const channel = new BroadcastChannel(channelName)

/** The message that the polling tab broadcasts to the others. */
interface Update {
  readonly at: string
  /** `jobs` lists the changes after this position. */
  readonly since: string
  readonly jobs?: ChangedJobs | undefined
  /** 0 while the daemon is reachable. */
  readonly lostSinceEpochMs: number
}
let latest: Update = { at: '', since: '', lostSinceEpochMs: 0 }
/** The change position that this page's responses reflect. */
let shownAt = ''

/** @throws Refused when this browser is logged out */
export async function watchChanges({ at = '' }: SessionResponse): Promise<never> {
  // Another tab may already have broadcast a later position.
  if (latest.at === '') [latest, shownAt] = [{ ...latest, at }, at]
  channel.addEventListener('message', ({ data }) => receive(data as Update))
  document.addEventListener('visibilitychange', () => receive(latest))
  return whileVisible(document, (signal) =>
    navigator.locks.request(channelName, { signal }, () => pollChanges(signal)),
  )
}

async function pollChanges(signal: AbortSignal): Promise<never> {
  const notify = (update: Update): void => {
    channel.postMessage(update)
    receive(update)
  }
  let failures = 0
  for (;;) {
    try {
      const wait = latest.at === '' ? undefined : waitSeconds
      const params = { wait, since: latest.at, pages: await visiblePageCount() }
      const requestedMs = performance.now()
      const { at, jobs } = await call('GET /v1/view/changes', { query: params, signal })
      notify({ at, since: latest.at, jobs, lostSinceEpochMs: 0 })
      failures = 0
      await sleep(restMs(performance.now() - requestedMs), signal)
    } catch (error) {
      if (signal.aborted || (error instanceof Refused && error.code === 'no_login')) throw error
      notify({ ...latest, lostSinceEpochMs: latest.lostSinceEpochMs || Date.now() })
      await sleep(retryMs[Math.min(failures++, retryMs.length - 1)]!, signal)
    }
  }
}

/** Counts the visible tabs. Each one holds the lock or waits for it. */
async function visiblePageCount(): Promise<number> {
  const { held = [], pending = [] } = await navigator.locks.query()
  return [...held, ...pending].filter(({ name }) => name === channelName).length
}

function receive(update: Update): void {
  latest = update
  setDisconnectedSince(update.lostSinceEpochMs)
  if (update.lostSinceEpochMs > 0) {
    // A request may have failed, so everything is reloaded on reconnection.
    shownAt = ''
  } else if (document.visibilityState === 'visible' && update.at !== shownAt) {
    // A page that was hidden has missed changes.
    const jobs = update.since === shownAt ? update.jobs : undefined
    shownAt = update.at
    for (const notify of listeners) notify(jobs)
  }
}

/** Refreshes all displayed data immediately, after an action that changes it. */
export function refreshNow(): void {
  for (const notify of listeners) notify(undefined, true)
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

function setDisconnectedSince(sinceEpochMs: number): void {
  if (lostSinceEpochMs === sinceEpochMs) return
  lostSinceEpochMs = sinceEpochMs
  for (const notify of lossListeners) notify()
}

/** Subscribes to job changes while the page is visible. Returns a function that unsubscribes. */
export function onJobChanges(notify: (jobs?: ChangedJobs) => void): () => void {
  listeners.add(notify)
  return () => void listeners.delete(notify)
}

/** Returns the time since which the daemon has been unreachable, or 0 if it is reachable. */
export function useDisconnectedSince(): number {
  const [since, setSince] = useState(lostSinceEpochMs)
  useEffect(() => {
    const notify = (): void => setSince(lostSinceEpochMs)
    lossListeners.add(notify)
    return () => void lossListeners.delete(notify)
  }, [])
  return since
}

interface Polling<R extends GetRoute> {
  /**
   * The polling interval for data that does not depend on jobs. From one minute up, it is also the
   * minimum interval.
   */
  readonly everyMs?: number
  /** Returns query parameters that are added at request time. A change does not cause a request. */
  readonly moreQuery?: () => Partial<QueryOf<R>>
}

type GetRoute = Extract<ApiRoute, `GET ${string}`>

/** Sends a request and keeps the response current. */
export function useResponse<R extends GetRoute>(
  route: R,
  ...args: ArgsList<R, Polling<R>>
): ResponseState<Received<R>>
export function useResponse(
  route: GetRoute,
  {
    everyMs = 0,
    moreQuery,
    ...args
  }: AnyArgs & { everyMs?: number; moreQuery?: () => AnyArgs['query'] } = {},
): ResponseState<unknown> {
  const path = withoutEmpty(route, args).path.slice(1)
  const [state, setState] = useState<ResponseState<unknown> & { readonly path: string }>({ path })
  // Sends the request before the page is painted, so that both overlap.
  useLayoutEffect(() => {
    const stop = new AbortController()
    let [isLoading, isStale, respondedMs] = [false, false, -Infinity]
    const load = async (): Promise<void> => {
      isStale = true
      if (isLoading) return
      isLoading = true
      while (isStale && !stop.signal.aborted) {
        isStale = false
        try {
          const query = { ...args.query, ...moreQuery?.() }
          const value = await callAny(route, { ...args, query, signal: stop.signal })
          respondedMs = performance.now()
          if (!stop.signal.aborted) setState({ path, value })
        } catch (error) {
          // Connection loss is reported in one banner, and the displayed data stays.
          if (error instanceof Refused && !stop.signal.aborted) setState({ path, error })
        }
      }
      isLoading = false
    }
    let later: ReturnType<typeof setTimeout> | undefined
    let dueMs = Infinity
    const notify = (): void => {
      clearTimeout(later)
      dueMs = Infinity
      void load()
    }
    const notifyIfVisible = (): void => {
      if (document.visibilityState === 'visible') notify()
      // The page reloads its data when it becomes visible.
      else shownAt = ''
    }
    const follow = (jobs?: ChangedJobs, isNow?: true): void => {
      clearTimeout(later)
      dueMs = Math.min(dueMs, respondedMs + ageMaxMs(path, jobs, everyMs))
      const inMs = dueMs - performance.now()
      if (isNow || inMs <= 0) notify()
      else later = setTimeout(notifyIfVisible, inMs)
    }
    listeners.add(follow)
    const timer =
      everyMs > 0
        ? setInterval(() => {
            if (document.visibilityState === 'visible') notify()
          }, everyMs)
        : undefined
    notify()
    return () => {
      stop.abort()
      listeners.delete(follow)
      clearInterval(timer)
      clearTimeout(later)
    }
  }, [path, everyMs])
  return state.path === path ? state : {}
}
