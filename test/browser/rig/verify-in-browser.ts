// Checks ledger verification in the browser: of live sites, and against `gridnode audit verify --json`.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Page } from 'playwright-core'
import { directoryFiles } from '../../../cli/verify/log-files.ts'
import { verifyLogs } from '../../../cli/verify/verify.ts'
import { reportJson } from '../../../protocol/accounting/verify/report.ts'
import { assert } from '../../harness.ts'
import type { VectorCase } from '../../vectors/ledger/vector-case.ts'

const vectors = join(import.meta.dirname, '../../vectors/ledger/log.json')

/** Writes each ledger of the test vectors, valid or forged, to its own directory. */
function writeVectors(folder: string): readonly string[] {
  const { cases } = JSON.parse(readFileSync(vectors, 'utf8')) as { cases: readonly VectorCase[] }
  return cases.map((one, at) => {
    const name = `ledgers/${String(at).padStart(2, '0')}`
    for (const [path, base64] of Object.entries(one['files'] as Readonly<Record<string, string>>)) {
      mkdirSync(dirname(join(folder, name, path)), { recursive: true })
      writeFileSync(join(folder, name, path), Buffer.from(base64, 'base64'))
    }
    return name
  })
}

/**
 * Waits for the started verification of two sites to pass. Even idle sites reconcile [RECONCILE-1],
 * so it is repeated if, and only if, statements were in transit.
 */
export async function verifiesBothLedgers(page: Page): Promise<void> {
  const verdict = page.locator('.verdict')
  for (let repeats = 0; repeats < 5; repeats++) {
    const shown = await verdict.elementHandle()
    const text = await verdict.innerText()
    if (!/Incomplete\s+No errors in .* Other ledgers have statements/.test(text)) break
    await page.getByRole('button', { name: /^Verify the federation/ }).click()
    await shown?.waitForElementState('hidden')
  }
  assert.match(await verdict.innerText(), /Verified\s+2 ledgers/)
  await page.getByRole('columnheader', { name: 'Complete up to' }).waitFor()
}

/** `page` shows the Verify page. */
export async function saysWhatTheCommandSays(page: Page, folder: string): Promise<void> {
  const names = writeVectors(folder)
  await page.setInputFiles('input[type=file]', join(folder, 'ledgers'))
  await page.waitForSelector('.verdict.failed')
  const saving = page.waitForEvent('download')
  await page.click('text=Download report')
  const report = await verifyLogs(
    names.map((name) => ({ ...directoryFiles(join(folder, name)), name })),
    { threads: 0 },
  )
  assert.ok(report.findings.length > names.length / 2, 'most of the ledgers are forged')
  assert.equal(readFileSync(await (await saving).path(), 'utf8'), reportJson(report))
}
