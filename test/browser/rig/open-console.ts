// Opens the web console of a real site with `gridnode open`, and provides the checks that apply to
// every page.

import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import type { Site } from '../../e2e/site.ts'
import { assert, type Context } from '../../harness.ts'

const axe = readFileSync(
  join(import.meta.dirname, '../../../node_modules/axe-core/axe.min.js'),
  'utf8',
)

/** Starts `gridnode open`, and returns the link that it prints. */
export async function openConsole(
  ctx: Context,
  site: Pick<Site, 'program' | 'directory'>,
  folder: string,
  words: readonly string[],
): Promise<string> {
  const child = spawn(site.program, ['open', '--dir', site.directory, ...words], {
    env: {
      PATH: process.env['PATH'],
      GRIDNODE_USER: 'ada',
      GRIDNODE_USER_KEY: join(folder, 'ada'),
    },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  const ended = new Promise((resolve) => child.once('exit', resolve))
  ctx.after(async () => {
    child.kill('SIGTERM')
    await ended
  })
  return new Promise((resolve, reject) => {
    child.once('close', (code) => reject(new Error(`gridnode open exited with ${code}`)))
    child.stdout.setEncoding('utf8').once('data', (text: string) => resolve(text.split('\n')[0]!))
  })
}

/** Enables the one WCAG 2.2 AA rule that axe disables by default. */
const rules = JSON.stringify({
  rules: { 'target-size': { enabled: true } },
  resultTypes: ['violations'],
})

/** Returns the axe violations at the page's current width, and any horizontal overflow. */
export async function faultsOf(page: Page): Promise<readonly string[]> {
  if (!(await page.evaluate(`'axe' in window`))) await page.evaluate(axe)
  const found = await page.evaluate<readonly string[]>(`axe.run(document, ${rules}).then((all) =>
    all.violations.map((one) => one.id + ': ' + one.nodes[0].html))`)
  const beyond = await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')
  return beyond === 0 ? found : [...found, `it scrolls sideways by ${beyond} px`]
}

export async function hasNoFaults(page: Page): Promise<void> {
  assert.equal(await faultsOf(page), [], 'the page has no accessibility violations')
}

/** Injects buttons that have no name and are too small, and one that is too wide. */
export async function findsPlantedFaults(page: Page): Promise<void> {
  await page.evaluate(`document.querySelector('main').append(...[10, 10, 5_000].map((width) => {
    const button = document.createElement('button')
    Object.assign(button.style, { width: width + 'px', height: '10px', padding: 0 })
    button.className = 'planted'
    return button
  }))`)
  const found = (await faultsOf(page)).map((fault) => fault.replace(/:.*| by .*/s, ''))
  assert.equal(found.toSorted(), ['button-name', 'it scrolls sideways', 'target-size'])
  await page.evaluate(`for (const one of document.querySelectorAll('.planted')) one.remove()`)
}
