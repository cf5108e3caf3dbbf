// Checks how a site displays a federation of hundreds of sites: its tables are sorted, paginated,
// and exported in full. The members are written to the database while the daemon is down.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { openStore } from '../../../node/store/level.ts'
import type { Site } from '../../e2e/site.ts'
import { assert } from '../../harness.ts'
import { tabTo } from './browser.ts'
import { hasNoFaults } from './open-console.ts'

const more = 300

/** `page` is logged in as the administrator. `other` is the only other member so far. */
export async function showsManyMembers(page: Page, site: Site, other: Site): Promise<void> {
  await site.stop()
  const store = await openStore(join(site.directory, 'db'))
  const member = (await store.get('members', other.name)) as object
  await store.commit(
    Array.from({ length: more }, (_, at) => {
      const key = `n${at + 1}.example`
      return { table: 'members', key, value: { ...member, site: key, addresses: [] } }
    }),
  )
  await store.close()
  await site.start()
  const firstIs = (name: string) => page.waitForSelector(`tbody tr:first-child :text-is("${name}")`)
  for (const place of ['federation', 'federation/members']) {
    await page.evaluate(`location.hash = '/${place}'`)
    await page.reload()
    await page.waitForSelector(`text=1 to 36 of ${more + 1}`)
    const elements = await page.evaluate<number>(`document.querySelectorAll('*').length`)
    assert.ok(elements <= 1_500, `${place} has ${elements} elements`)
    await hasNoFaults(page)
  }
  for (const [name, first] of [
    ['Site', other.name],
    ['Site \u2193', `n${more}.example`],
    ['Next', `n${more - 36}.example`],
  ] as const) {
    await tabTo(page, name)
    await page.keyboard.press('Enter')
    await firstIs(first)
    await page.waitForSelector('th[aria-sort]')
  }
  await page.reload()
  await firstIs(`n${more - 36}.example`)
  const saving = page.waitForEvent('download')
  await page.click('text=download CSV')
  const [head, first, ...rest] = readFileSync(await (await saving).path(), 'utf8').split('\r\n')
  assert.equal(
    [head, first!.split(',')[0], rest.length],
    ['\ufeffsite,addresses,admitted_by,version,since', `"n${more}.example"`, more + 1],
  )
}
