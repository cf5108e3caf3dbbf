// Starts a real Chromium for the console tests. It is found on the PATH, uses a temporary profile,
// and sends no background requests to its vendor.

import { spawnSync } from 'node:child_process'
import { chromium, type BrowserContext, type Page } from 'playwright-core'
import { assert, eventually, type Context } from '../../harness.ts'
import { waitSeconds } from '../../waiting.ts'

export type { Page }

const quiet = [
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
]

/**
 * This timeout only ends a test that hangs. Set a lower one while writing a test, to see failures
 * sooner.
 */
const patienceMs = 1_000 * Number(process.env['GRIDNODE_TEST_BROWSER_SECONDS'] ?? waitSeconds)

/** Skips the test if no browser is installed, or fails it in CI. */
export async function openChromium(ctx: Context): Promise<BrowserContext> {
  const found = spawnSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).stdout.trim()
  if (found === '') ctx.skip('needs the program chromium')
  const browser = await chromium.launchPersistentContext(ctx.tmp(), {
    executablePath: found,
    headless: true,
    args: quiet,
    // The proxies and providers of the tests have self-signed certificates.
    ignoreHTTPSErrors: true,
    timeout: patienceMs,
  })
  browser.setDefaultTimeout(patienceMs)
  ctx.after(() => browser.close())
  return browser
}

const nameOf = `(element) => (element.getAttribute('aria-label') ?? element.labels?.[0]?.textContent
  ?? element.innerText ?? '').trim().replaceAll(/\\s+/g, ' ')`

/** An expression for the names of the enabled controls on the page. */
export const controlNames = `[...document.querySelectorAll('a, button, input, select, textarea')]
  .filter((one) => !one.disabled && one.checkVisibility()).map(${nameOf})`

/**
 * An expression for what a keyboard user sees of the focused element: its name, its outline, and
 * any element that covers its center.
 */
const focused = `(() => {
  const element = document.activeElement
  if (element === document.body) return null
  const within = (least, most, size) => Math.min(size - 1, Math.max(0, (least + most) / 2))
  const { left, right, top, bottom } = element.getBoundingClientRect()
  const above = document.elementFromPoint(
    within(left, right, innerWidth), within(top, bottom, innerHeight))
  const isFree = element.contains(above) || above?.contains(element)
  const { outlineStyle, outlineWidth } = getComputedStyle(element)
  const outline = outlineStyle === 'none' ? 0 : Number.parseFloat(outlineWidth)
  return {
    name: (${nameOf})(element), outline,
    coveredBy: isFree ? '' : above?.outerHTML.slice(0, 200) ?? 'the edge of the window',
  }
})()`

interface Focused {
  readonly name: string
  readonly outline: number
  readonly coveredBy: string
}

/** The newest ResizeObserver runs last in a frame, so it sees what will be painted. */
const focusedInFrame = `new Promise((resolve) => {
  const last = new ResizeObserver(() => {
    last.disconnect()
    resolve(${focused})
  })
  last.observe(document.body)
})`

/**
 * Between two frames, a page that has just grown may cover the focus, but that state is never
 * painted.
 */
async function focusedAsPainted(page: Page): Promise<Focused | null> {
  const now = await page.evaluate<Focused | null>(focused)
  return now?.coveredBy ? await page.evaluate<Focused | null>(focusedInFrame) : now
}

/** The last box gets the focus while the page is short, and the page grows before it is painted. */
export async function keepsFocusSeen(page: Page): Promise<void> {
  const setHeight = (css: string): string => `document.getElementById('main').style.cssText =
    '${css && `overflow: hidden; height: ${css}`}'`
  await page.evaluate(setHeight('300vh'))
  await page.evaluate(focusedInFrame)
  await page.evaluate(`${setHeight('0')}; document.querySelector('footer input').focus()
    ${setHeight('200vh')}`)
  assert.equal((await focusedAsPainted(page))?.coveredBy, '', 'the focused element is visible')
  await page.evaluate(`${setHeight('')}; document.getElementById('main').focus()`)
}

const stepsMax = 60

/**
 * Presses Tab until the named control has the focus. Every control on the way must have a name and
 * a visible focus.
 */
export async function tabTo(
  page: Page,
  name: string,
  key: 'Tab' | 'Shift+Tab' = 'Tab',
): Promise<void> {
  // Pages load on demand, which may take longer than all the steps.
  await eventually(async () => (await page.evaluate<string[]>(controlNames)).includes(name), {
    what: `the page has a control named '${name}'`,
    timeoutSeconds: patienceMs / 1_000,
  })
  for (let step = 0; step < stepsMax; step++) {
    await page.keyboard.press(key)
    const now = await focusedAsPainted(page)
    // After the last control, the focus wraps around.
    if (!now) continue
    assert.ok(now.name !== '' && now.outline >= 2, `'${now.name}' has a name and shows its focus`)
    assert.equal(now.coveredBy, '', `'${now.name}' is seen`)
    if (now.name === name) return
  }
  assert.ok(false, `Tab comes to ${name}`)
}

/** Selects an item of the page's Actions menu with the keyboard. */
export async function chooseAction(page: Page, name: string): Promise<void> {
  await tabTo(page, 'Actions')
  await page.keyboard.press('Enter')
  for (let step = 0; step < stepsMax; step++) {
    if ((await focusedAsPainted(page))?.name === name) return page.keyboard.press('Enter')
    await page.keyboard.press('ArrowDown')
  }
  assert.ok(false, `the menu has ${name}`)
}

/** Drops a local file or directory onto the center of the page. */
export async function drop(page: Page, path: string): Promise<void> {
  const { width, height } = page.viewportSize()!
  const devtools = await page.context().newCDPSession(page)
  const data = { items: [], files: [path], dragOperationsMask: 1 }
  for (const type of ['dragEnter', 'dragOver', 'drop'] as const) {
    await devtools.send('Input.dispatchDragEvent', { type, x: width / 2, y: height / 2, data })
  }
}
