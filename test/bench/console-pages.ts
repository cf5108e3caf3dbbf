// Simulates open console pages without a browser, which would compete with the daemon for CPU time.
// It records the requests of a real page and replays them as the page would.

import { readFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ageMaxMs, restMs } from '../../node/console/page/shared/while-visible.ts'
import type { ChangesResponse } from '../../protocol/api/console.ts'
import type { Page } from '../browser/rig/browser.ts'
import type { Site } from '../e2e/site.ts'

export interface Questions {
  /** The headers of the page's session. */
  readonly headers: Readonly<Record<string, string>>
  readonly paths: readonly string[]
}

/** Records the requests that a page repeats after a change. */
export async function questionsOf(page: Page, place: string): Promise<Questions> {
  const address = page.url().split('#')[0]!
  await page.goto('about:blank')
  const paths = new Set<string>()
  let headers: Questions['headers'] = {}
  const listen = (asked: { url(): string; headers(): Record<string, string> }): void => {
    const [, path] = /(\/v1\/.*)$/.exec(asked.url()) ?? []
    const { 'x-gridnode-session': session } = asked.headers()
    if (path === undefined || session === undefined || path.startsWith('/v1/view/changes')) return
    headers = { 'x-gridnode-session': session }
    paths.add(path)
  }
  page.on('request', listen)
  await page.goto(`${address}#/${place}`)
  await page.waitForSelector('main h1')
  await sleep(2_000)
  page.off('request', listen)
  return { headers, paths: [...paths] }
}

function ask(
  site: Site,
  path: string,
  headers: Questions['headers'],
  agent?: Agent,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const socketPath = join(site.directory, 'console.sock')
    const asked = request(
      { socketPath, path, headers: { host: 'localhost', ...headers }, ...(agent && { agent }) },
      (answer) => {
        const parts: Buffer[] = []
        answer
          .on('data', (part: Buffer) => parts.push(part))
          .on('error', reject)
          .on('end', () => {
            const body = Buffer.concat(parts)
            if (answer.statusCode === 200) resolve(body)
            else reject(new Error(`${path}: ${String(body)}`))
          })
      },
    )
    asked.on('error', reject).end()
  })
}

const agentOf = (): Agent => new Agent({ keepAlive: true, maxSockets: 2 })

/** Sends all requests of a page in sequence, and returns the elapsed milliseconds. */
export async function askEach(site: Site, { headers, paths }: Questions): Promise<number> {
  const agent = agentOf()
  const begin = performance.now()
  for (const path of paths) await ask(site, path, headers, agent)
  agent.destroy()
  return performance.now() - begin
}

interface OpenPages {
  /** The number of requests that the pages have sent. */
  asked(): number
  close(): Promise<void>
}

/** Sends requests as visible pages do. */
export function openPages(site: Site, pages: readonly Questions[]): OpenPages {
  let [isOpen, asked] = [true, 0]
  const keep = async ({ headers, paths }: Questions): Promise<void> => {
    const agent = agentOf()
    let since = ''
    const answeredMs = new Map<string, number>()
    const look = async (path: string): Promise<void> => {
      asked += 1
      await ask(site, path, headers, agent)
      answeredMs.set(path, performance.now())
    }
    while (isOpen) {
      const askedMs = performance.now()
      asked += 1
      const changes = `/v1/view/changes${since === '' ? '' : `?wait=12&since=${since}`}`
      const news = JSON.parse(String(await ask(site, changes, headers, agent))) as ChangesResponse
      const tookMs = performance.now() - askedMs
      const isDue = (path: string): boolean =>
        news.at !== since &&
        performance.now() - (answeredMs.get(path) ?? -Infinity) >=
          ageMaxMs(path.slice(1), news.jobs)
      await Promise.all(paths.filter(isDue).map(look))
      since = news.at
      await sleep(restMs(tookMs))
    }
    agent.destroy()
  }
  const all = pages.map(keep)
  return {
    asked: () => asked,
    async close() {
      isOpen = false
      await Promise.all(all)
    },
  }
}

/** Returns the total size of the page's static files after these views have been opened too. */
export async function allBytes(page: Page, places: readonly string[]): Promise<number> {
  for (const place of places) {
    await page.evaluate(`location.hash = '/${place}'`)
    await page.waitForSelector('main input[type=file]', { state: 'attached' })
    await sleep(1_000)
  }
  return page.evaluate<number>(`[...performance.getEntriesByType('navigation'),
    ...performance.getEntriesByType('resource')].filter(({ name }) => !name.includes('/v1/'))
    .reduce((sum, one) => sum + one.encodedBodySize, 0)`)
}

/** Each new page sends one more request within 25 s. Idle connections are closed after 15 s. */
const looksAtConnections = 45

/** Returns the number of connections that the browser keeps open to an idle page's address. */
export async function connectionsOf(page: Page): Promise<number> {
  const port = Number(new URL(page.url()).port).toString(16).toUpperCase().padStart(4, '0')
  const established = '01'
  let least = Infinity
  for (let look = 0; look < looksAtConnections; look++) {
    await sleep(1_000)
    const open = readFileSync('/proc/net/tcp', 'utf8')
      .split('\n')
      .filter((line) => {
        const [, , remote, state] = line.trim().split(/\s+/)
        return remote === `0100007F:${port}` && state === established
      })
    least = Math.min(least, open.length)
  }
  return least
}

interface Kept {
  readonly bytes: number
  readonly listeners: number
}

const longestMs = 45_000
const changesMax = 8_640

/**
 * Notifies a page of successive changes, as another browser window would. The page queries the site
 * and renders the response each time, at most as often as in a day with a change every 10 s.
 */
export async function manyChanges(
  page: Page,
): Promise<{ readonly changes: number; readonly hour: Kept; readonly day: Kept }> {
  const browser = await page.context().newCDPSession(page)
  const look = async (): Promise<Kept> => {
    await browser.send('HeapProfiler.collectGarbage')
    const { usedSize } = await browser.send('Runtime.getHeapUsage')
    const { jsEventListeners } = await browser.send('Memory.getDOMCounters')
    return { bytes: usedSize, listeners: jsEventListeners }
  }
  const change = (count: number): Promise<unknown> =>
    page.evaluate(`(async () => {
    const channel = new BroadcastChannel('gridnode ' + location.pathname)
    for (let at = 0; at < ${count}; at++) {
      const shown = new Promise((resolve) => {
        new PerformanceObserver((_, self) => {
          self.disconnect()
          resolve()
        }).observe({ type: 'resource' })
      })
      channel.postMessage({ at: 'change ' + performance.now(), lostSinceEpochMs: 0 })
      await shown
    }
    channel.close()
  })()`)
  const part = changesMax / 24
  let changes = 0
  const begin = performance.now()
  await change(part)
  const hour = await look()
  for (changes = part; changes < changesMax && performance.now() - begin < longestMs;) {
    await change(part / 4)
    changes += part / 4
  }
  return { changes, hour, day: await look() }
}
