// Measures the size and load time of the first page, on a CPU that is 4 times slower and over a
// distant connection. Also measures the size of other pages at a large site. Sizes are asserted;
// times are only printed, because they depend on the machine's load.

import type { Page } from 'playwright-core'
import { assert } from '../../harness.ts'

const [requestsMax, bytesMax] = [30, 80_000]

export interface Measured {
  readonly paintMs: number
  readonly usableMs: number
  /** Counts the page's own files, without its API requests to the daemon. */
  readonly requests: number
  readonly bytes: number
}

/**
 * The page itself records when its table is painted. Polling from outside would first load the
 * test's tools into the page, on the same throttled CPU.
 */
const noteUsable = `window.usable = new Promise((resolve) => {
  new MutationObserver((_, observer) => {
    if (!document.querySelector('table')) return
    observer.disconnect()
    requestAnimationFrame(() => setTimeout(() => resolve(performance.now())))
  }).observe(document, { childList: true, subtree: true })
})`

const measured = `usable.then((usableMs) => {
  const own = performance.getEntriesByType('resource').filter(({ name }) => !name.includes('/v1/'))
  const all = [...performance.getEntriesByType('navigation'), ...own]
  return {
    paintMs: performance.getEntriesByName('first-contentful-paint')[0]?.startTime ?? 0,
    usableMs,
    requests: all.length,
    bytes: all.reduce((sum, one) => sum + one.encodedBodySize, 0),
  }
})`

/**
 * Reloads a page that is logged in and shows a table: with a throttled CPU, and over a distant
 * connection.
 */
export async function measureFirstPage(
  page: Page,
): Promise<{ readonly slow: Measured; readonly afar: Measured }> {
  const browser = await page.context().newCDPSession(page)
  await browser.send('Page.enable')
  await browser.send('Page.addScriptToEvaluateOnNewDocument', { source: noteUsable })
  await browser.send('Network.enable')
  await browser.send('Network.setCacheDisabled', { cacheDisabled: true })
  const load = async (where: string): Promise<Measured> => {
    await page.reload()
    const found = await page.evaluate<Measured>(measured)
    const { paintMs, usableMs, requests, bytes } = found
    process.stdout.write(
      `first page ${where}: painted after ${Math.round(paintMs)} ms, usable ` +
        `after ${Math.round(usableMs)} ms, ${requests} requests, ${bytes} bytes\n`,
    )
    assert.ok(requests > 1 && requests <= requestsMax, `${requests} requests`)
    assert.ok(bytes > 0 && bytes <= bytesMax, `${bytes} bytes`)
    return found
  }
  await browser.send('Emulation.setCPUThrottlingRate', { rate: 4 })
  const slow = await load('on a slow machine')
  await browser.send('Emulation.setCPUThrottlingRate', { rate: 1 })
  const bytesPerSecond = 5_000_000 / 8
  await browser.send('Network.emulateNetworkConditions', {
    offline: false,
    latency: 100,
    downloadThroughput: bytesPerSecond,
    uploadThroughput: bytesPerSecond,
  })
  const afar = await load('from afar')
  await browser.detach()
  return { slow, afar }
}

const elementsMax = 1_500

export interface Weight {
  readonly elements: number
  /** The size of the responses that the page displays. */
  readonly bytes: number
}

/** Loads a route of the console from scratch, and returns the page's size once it shows a table. */
export async function weigh(page: Page, place: string, answersMax: number): Promise<Weight> {
  const [address] = page.url().split('#')
  await page.goto('about:blank')
  await page.goto(`${address}#/${place}`)
  await page.waitForSelector('main table')
  await page.waitForFunction(`!document.querySelector('.fields:empty')`)
  const weight = await page.evaluate<Weight>(`(() => {
    const answers = new Map(performance.getEntriesByType('resource')
      .filter(({ name }) => /v1\\/(view\\/)?jobs/.test(name))
      .map(({ name, encodedBodySize }) => [name, encodedBodySize]))
    return {
      elements: document.querySelectorAll('*').length,
      bytes: [...answers.values()].reduce((sum, one) => sum + one, 0),
    }
  })()`)
  const { elements, bytes } = weight
  assert.ok(elements > 100 && elements <= elementsMax, `${place} has ${elements} elements`)
  assert.ok(bytes > 1_000 && bytes <= answersMax, `${place} shows ${bytes} bytes`)
  return weight
}
