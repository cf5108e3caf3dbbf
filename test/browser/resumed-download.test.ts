// Tests that an interrupted download of results resumes at the URL that the browser received.

import type { JobSummary } from '../../protocol/api/jobs.ts'
import { gridnodeAs } from '../e2e/command.ts'
import { openFederation } from '../e2e/federation.ts'
import { assert, suite } from '../harness.ts'
import { openChromium } from './rig/browser.ts'
import { openConsole } from './rig/open-console.ts'

const t = suite('resumed downloads')

t(
  'a file or archive download resumes at any offset, but only with a matching ETag',
  async (ctx) => {
    const browser = await openChromium(ctx)
    const {
      sites: [site],
    } = await openFederation(ctx, { sites: [{ name: 'a.example', cores: 1 }] })
    const folder = ctx.tmp()
    const ran = await gridnodeAs(site!, ['submit', '--wait', '--', 'seq', '700000'], {
      user: 'ada',
      folder,
    })
    assert.equal(ran.code, 0, ran.err)
    const [{ job }] = await site!.client.get<[JobSummary]>('/v1/jobs', { state: 'all' })
    const page = await browser.newPage()
    const asked = page.waitForRequest((request) => 'x-gridnode-session' in request.headers())
    await page.goto(await openConsole(ctx, site!, folder, []))
    const session = (await asked).headers()['x-gridnode-session']!
    const base = new URL('.', page.url())

    for (const what of ['file?path=stdout', 'all', 'all?format=zip']) {
      const issued = await page.request.post(`${base.href}v1/ticket`, {
        headers: { 'x-gridnode-session': session },
        data: { path: `/v1/jobs/${job}/results/${what}` },
      })
      const { ticket } = (await issued.json()) as { ticket: string }
      const get = (headers = {}) => page.request.get(`${base.href}d/${ticket}/x`, { headers })
      const first = await get()
      const [whole, etag] = [await first.body(), first.headers()['etag']!]
      assert.ok(whole.length > 4_700_000, whole.toString().slice(0, 200))
      for (const [range, start, end] of [
        ['100-', 100],
        ['4500000-', 4_500_000],
        ['600-2000', 600, 2_001],
        ['-700', -700],
      ] as const) {
        const part = await get({ range: `bytes=${range}`, 'if-range': etag })
        assert.equal(part.status(), 206)
        assert.ok((await part.body()).equals(whole.subarray(start, end)), range)
      }
      const statuses = await Promise.all(
        [
          { range: 'bytes=99999999-', 'if-range': etag },
          { range: 'bytes=1-', 'if-range': `"${'0'.repeat(64)}"` },
          { range: 'bytes=1-' },
        ].map(async (headers) => (await get(headers)).status()),
      )
      assert.equal(statuses, [416, 412, 401])
    }
  },
)
