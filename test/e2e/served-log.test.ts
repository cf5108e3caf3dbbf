// Tests how others read the log of a running site: over HTTP, with `gridnode audit` through another
// daemon, and as an incremental export, before and after a restart.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { directoryFiles } from '../../cli/verify/log-files.ts'
import { verifyLogs } from '../../cli/verify/verify.ts'
import { markName } from '../../node/store/high-water-mark.ts'
import type { LogFiles } from '../../protocol/accounting/verify/log-files.ts'
import type { VerifyReport } from '../../protocol/accounting/verify/verify.ts'
import type { ExportResponse, LedgerSummary } from '../../protocol/api/ledger.ts'
import { assert, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import { gridnode } from './command.ts'
import { openFederation } from './federation.ts'
import type { Site } from './site.ts'

const t = suite('the ledger of a running site')

/** Retries on status 503, as clients do. A site that has just started responds with it. */
async function served(url: string): Promise<Response> {
  for (;;) {
    const answer = await fetch(url)
    if (answer.status !== 503) return answer
    assert.ok(Number(answer.headers.get('retry-after')) > 0)
    await answer.body?.cancel()
    await pause(500)
  }
}

function overHttp(port: number): LogFiles {
  return {
    name: `port ${port}`,
    async read(path, bytesMax) {
      const answer = await served(`http://127.0.0.1:${port}/${path}`)
      const bytes = new Uint8Array(await answer.arrayBuffer())
      return answer.ok ? bytes.subarray(0, bytesMax + 1) : undefined
    },
  }
}

function marked({ directory }: Site): number {
  const mark = JSON.parse(readFileSync(join(directory, markName), 'utf8')) as { size: number }
  return mark.size
}

t('HTTP, audit and export all return the same committed ledger entries', async (ctx) => {
  const port = await freePort()
  const {
    sites: [a, b],
    directory,
  } = await openFederation(ctx, {
    sites: [
      { name: 'a.example', set: { 'ledger.listen': `"127.0.0.1:${port}"` } },
      { name: 'b.example' },
    ],
  })
  assert.ok(a && b)
  const entriesOf = async (site: Site): Promise<number> =>
    (await site.client.get<LedgerSummary>('/v1/ledger')).entries
  const grant = (credits: number): Promise<unknown> =>
    a.client.post('/v1/credit', { site: b.name, limit: `${credits}000000` })

  const least = await entriesOf(a)
  const served = await verifyLogs([overHttp(port)])
  assert.equal([served.verdict, served.findings], ['holds', []])
  const { entries } = served.logs[0]!
  assert.ok(entries >= least && marked(a) >= entries && (await entriesOf(a)) >= marked(a))

  const audited = async (): Promise<VerifyReport> => {
    const ran = await gridnode('audit', '--json', '--dir', b.directory, a.name)
    const report = JSON.parse(ran.out) as VerifyReport
    assert.equal([ran.code, report.findings], [0, []], ran.err)
    return report
  }
  const first = await audited()
  assert.equal(
    first.logs.map(({ site }) => site),
    [b.name, a.name],
  )

  const target = join(directory, 'mirror')
  const mirror = async (): Promise<number> => {
    const answer = await a.client.post<ExportResponse>('/v1/ledger/export', { directory: target })
    const report = await verifyLogs([directoryFiles(target)])
    assert.equal([report.verdict, report.logs[0]?.entries], ['holds', answer.entries])
    return answer.entries
  }
  const before = await mirror()
  await grant(5)
  await grant(6)
  assert.ok((await mirror()) >= before + 2)

  await a.kill()
  const away = await gridnode('audit', '--json', '--alone', '--dir', b.directory, a.name)
  assert.equal([away.code, away.out], [1, ''])
  assert.match(away.err, '"code":"peer_down"')
  await a.start()
  assert.ok((await mirror()) >= before + 2)
  const again = await verifyLogs([overHttp(port), directoryFiles(target)])
  assert.equal([again.verdict, again.findings], ['holds', []])
  assert.ok(marked(a) >= before + 2 && (await entriesOf(a)) >= marked(a))
})
