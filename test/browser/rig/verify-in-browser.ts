// Checks that ledger verification in the browser gives the same result as `gridnode audit verify --json`.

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
