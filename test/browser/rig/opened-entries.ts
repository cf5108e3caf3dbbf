// An auditor who has a job's private documents follows the entries of its credit hold in the
// console.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { gridnode } from '../../e2e/command.ts'
import type { Site } from '../../e2e/site.ts'
import { assert } from '../../harness.ts'
import { drop } from './browser.ts'
import { hasNoFaults } from './open-console.ts'

/** `page` shows an entry of the credit hold, both before and after the call. */
export async function opensHashes(
  page: Page,
  { job, sites, folder }: { job: string; sites: readonly Site[]; folder: string },
): Promise<void> {
  const files = sites.map(({ name }) => join(folder, `${name}.documents`))
  for (const [at, { directory }] of sites.entries()) {
    const ran = await gridnode('ledger', 'documents', '--dir', directory, job)
    assert.equal(ran.code, 0, ran.err)
    // Adds a BOM and CRLF, as a Windows mail client does.
    writeFileSync(files[at]!, `\ufeff${ran.out.replaceAll('\n', '\r\n')}\r\n`)
  }
  const other = join(folder, 'other.documents')
  writeFileSync(other, `{"kind":"tranche","salt":"${'11'.repeat(16)}","tasks":"0"}\n<b>no\n`)
  await page.click('.walk >> text="hold"')
  await page.waitForSelector('text=its task list')
  await drop(page, other)
  await page.waitForSelector('text=line 2 of other.documents is not a valid document: not JSON')
  await page.waitForSelector('text=This entry matches none of the 1 document')
  await page.setInputFiles('input[type=file]', files)
  await page.waitForSelector('text=/This tranche document .* matches the entry/')
  await page.click('.walk >> text="usage"')
  await page.waitForSelector('pre:text-matches("^task 0: exit code 0, [0-9]+ core-second")')
  await page.click('.walk >> text="contract"')
  await page.waitForSelector('text=/This bid document .* matches the entry/')
  assert.match(await page.innerText('[aria-label="the job document"]'), /by ada[^]*: sleep 1\n/)
  assert.equal(await page.locator('.checks .failed, .refusal').count(), 0)
  await hasNoFaults(page)

  await page.goBack()
  await page.click('text=entries of this credit hold')
  await page.waitForSelector('td >> text="held"')
  const kinds = await page.locator('td .name').allInnerTexts()
  assert.equal([...new Set(kinds)], ['accept', 'usage', 'held', 'hold'])
  await page.fill('#search', 'no hold')
  await page.keyboard.press('Enter')
  await page.waitForSelector('.refusal:has-text("4 to 64 hexadecimal digits")')
  await page.goBack()
  await page.click('td >> text="accept"')
}
