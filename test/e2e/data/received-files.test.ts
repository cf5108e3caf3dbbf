// Tests how a home shows the files that another site has received.

import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { JobDetail } from '../../../protocol/api/jobs.ts'
import { assert, suite } from '../../harness.ts'
import { gridnodeAs } from '../command.ts'
import { offeredNames, runOfferingJob } from '../offering-job.ts'

const t = suite('the files that a site has received')

t('[SUPPLY-7] status lists them after a crash, but not for another user', async (ctx) => {
  const { home, job } = await runOfferingJob(ctx)
  await home.kill()
  await home.start()
  const status = async (...words: string[]): Promise<string> => {
    const ran = await gridnodeAs(home, ['status', job, ...words], {
      user: 'tester',
      folder: ctx.tmp(),
    })
    assert.equal(ran.code, 0, ran.err)
    return ran.out
  }
  const text = await status()
  assert.match(text, /received +b\.example: 1 named file \(6 B\) and 12 files on use\n +<b>bold\n/)
  assert.match(text, /part-18\n +2 more: gridnode status .*--received/)
  assert.match(await status('--received'), /table \(named\)\n[^]*part-18\n +part-19\n +part-20\n/)
  const { received } = JSON.parse(await status('--received', '--json')) as JobDetail
  const named = { files: 1, bytes: 6, paths: ['table'] }
  assert.equal(received, [{ site: 'b.example', named, offered: 12, offeredPaths: offeredNames }])
  const draft = await home.client.get<object>(`/v1/view/jobs/${job}/again`)
  assert.equal(['inputs' in draft, 'inputsGone' in draft], [false, true])

  home.configure(ctx, { 'api.socket_mode': '"0660"' })
  await home.bringUp()
  const stranger = { socketPath: join(home.directory, 'node.sock'), agent: false }
  const [response] = await once(
    get({ ...stranger, path: `/v1/jobs/${job}?received=1` }),
    'response',
  )
  const summary = (await json(response as IncomingMessage)) as JobDetail
  assert.equal([summary.job, summary.isSummary, summary.received], [job, true, undefined])
})
