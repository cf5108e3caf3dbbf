// Checks a page at 200 % zoom, with reduced motion, in high contrast, and in print.

import type { Page } from 'playwright-core'
import { assert } from '../../harness.ts'
import { hasNoFaults } from './open-console.ts'

const moving = `[...document.querySelectorAll('*')].filter((one) => {
  const { animationName, transitionDuration, scrollBehavior } = getComputedStyle(one)
  return animationName !== 'none' || transitionDuration !== '0s' || scrollBehavior === 'smooth'
}).map((one) => one.outerHTML.slice(0, 100))`

/** Finds current navigation links that look the same as the other links. */
const unmarked = `[...document.querySelectorAll('nav [aria-current]')].filter((one) => {
  const look = (element) => {
    const { color, fontWeight, borderBottomColor, textDecorationLine } = getComputedStyle(element)
    return color + fontWeight + borderBottomColor + textDecorationLine
  }
  return [...one.parentElement.children].some((other) => other !== one && look(other) === look(one))
}).map((one) => one.outerHTML.slice(0, 100))`

/** Paper has no background color, cannot be scrolled, and is as wide as a small window. */
const unprintable = `(() => {
  const lightness = getComputedStyle(document.body).color.match(/\\d+/g).reduce((a, b) => a + +b, 0)
  const cards = document.querySelectorAll('td:not(:where([data-title=""]))')
  const cut = [...document.querySelectorAll('main pre')].filter((one) =>
    one.scrollHeight > one.clientHeight + 1 && getComputedStyle(one).overflowY !== 'visible')
  return [
    ...lightness > 300 ? ['light letters'] : [],
    ...[...cards].some((one) => getComputedStyle(one).display !== 'table-cell') ? ['no table'] : [],
    ...cut.map((one) => one.outerHTML.slice(0, 100)),
  ]
})()`
/** The width of A4 without margins, at 96 dpi. */
const paperWidth = 718

export async function isForEverybody(page: Page): Promise<void> {
  const { width, height } = page.viewportSize()!
  await page.setViewportSize({ width: width / 2, height: height / 2 })
  await page.emulateMedia({ reducedMotion: 'reduce' })
  await hasNoFaults(page)
  assert.equal(await page.evaluate(moving), [], 'nothing moves')
  await page.setViewportSize({ width, height })
  await page.emulateMedia({ forcedColors: 'active' })
  assert.equal(await page.evaluate(unmarked), [], 'the current link is marked in high contrast')
  await page.setViewportSize({ width: paperWidth, height })
  await page.emulateMedia({ forcedColors: null, media: 'print' })
  await page.evaluate(`document.documentElement.dataset.colours = 'dark'`)
  assert.equal(await page.evaluate(unprintable), [], 'the page is printable')
  await page.evaluate('delete document.documentElement.dataset.colours')
  await page.emulateMedia({ media: null })
  await page.setViewportSize({ width, height })
}
