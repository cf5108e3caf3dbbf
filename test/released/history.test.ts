// Release 0.3.0 leaves a long history. The current daemon archives it although it is killed
// during the conversion, and the commands show the same jobs and results, also after a downgrade.

import { join } from 'node:path'
import type { JobSummary, SubmitResponse } from '../../protocol/api/jobs.ts'
import { toHex } from '../../protocol/base/crypto.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { signJob } from '../../protocol/rules/jobs/job.ts'
import { signRequest } from '../../protocol/rules/jobs/request.ts'
import { gridnodeAs, run } from '../e2e/command.ts'
import { siteAt, type Site } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { newIdentity } from '../node/api/revoked-callers.ts'
import { randomBytes } from '../seed.ts'
import { jobWith } from '../sim/actors/users.ts'
import { lastBefore, named, programOf } from './versions.ts'

const t = suite('job history of released gridnode versions')
const name = 'a.example' as SiteName
const jobs = Number(process.env['GRIDNODE_TEST_HISTORY_JOBS'] ?? 1_400)

/** The long script makes the conversion take several steps. */
async function addCancelledJobs({ client }: Site): Promise<void> {
  const { user, key, signer } = newIdentity('bob')
  const script = `#!/bin/sh\n#${'x'.repeat(12_000)}\n`
  const { document } = jobWith({ inputs: '', inputs_bytes: 0, hold: 1, script })
  let left = jobs
  const add = async (): Promise<void> => {
    while (left-- > 0) {
      const nonce = toHex(randomBytes(16))
      const { note } = signJob({ ...document, user, key, nonce }, signer)
      const { job } = await client.post<SubmitResponse>('/v1/jobs', note)
      const request = { verb: 'cancel', job, user, key, home: name, via: name, nonce } as const
      const cancel = signRequest({ ...request, at: Date.now() }, signer)
      await client.post('/v1/ask', JSON.stringify({ site: name, note: cancel, args: {} }))
    }
  }
  await Promise.all(Array.from({ length: 8 }, add))
}

async function allJobs({ client }: Site): Promise<JobSummary[]> {
  const found: JobSummary[] = []
  for (let skip = 0; skip <= jobs; skip += 1_000) {
    found.push(
      ...(await client.get<JobSummary[]>('/v1/jobs', { state: 'all', limit: 1_000, skip })),
    )
  }
  return found
}

const version = lastBefore('4')

t(
  '[ARCHIVE-2] no job is lost if the daemon is killed while it archives finished jobs after an upgrade',
  async (ctx) => {
    const folder = ctx.tmp()
    const [directory, old] = [join(folder, 'site'), programOf(ctx, version)]
    const options = [
      '--found',
      'testers',
      '--scheduler',
      'embedded',
      '--listen',
      '/ip4/127.0.0.1/tcp/0',
    ]
    assert.equal((await run(old, ['init', '--dir', directory, ...options, name])).code, 0)
    const [earlier, today] = [siteAt(ctx, name, directory, [], old), siteAt(ctx, name, directory)]
    const ada = (site: Site, ...args: string[]) => gridnodeAs(site, args, { user: 'ada', folder })
    await earlier.start()
    await ada(earlier, 'submit', '--wait', '--name', 'first', '-t', '1m', '--', 'echo', 'hello')
    await addCancelledJobs(earlier)
    const before = await allJobs(earlier)
    await earlier.stop()

    const { child, output, ended } = today.launch()
    ctx.after(() => child.kill('SIGKILL'))
    child.stderr!.on(
      'data',
      () => output().includes('archiving finished jobs') && child.kill('SIGKILL'),
    )
    await ended
    assert.match(output(), /archiving finished jobs/)
    await today.start()
    assert.equal([before.length, await allJobs(today)], [jobs + 1, before])
    const sacct = await ada(
      today,
      'compat',
      '--as',
      'slurm/sacct',
      '--',
      '-a',
      '-n',
      '-S',
      '2020-01-01',
    )
    assert.equal(sacct.out.split('\n').length - 1, jobs + 1, sacct.err)

    const { job } = before.at(-1)!
    assert.equal((await ada(today, 'logs', 'first')).out, 'hello\n')
    assert.match(
      (await ada(today, 'account')).out,
      /open jobs: 0 of 225000; results: \d+ B of 18 GiB/,
    )
    assert.equal((await ada(today, 'purge', '--all')).out, `job ${job} results purged\n`)
    const logs = await ada(today, 'logs', job)
    assert.equal(logs.code, 1)
    assert.match(logs.err, 'have been purged')
    await today.stop()
    const refused = await run(old, ['start', '--dir', directory])
    assert.match(refused.err, /layout version is 2/)

    for (const own of [
      today.program,
      ...['6', '5', '4'].map((one) => programOf(ctx, named(one))),
    ]) {
      const converted = await run(own, ['admin', 'downgrade', '--dir', directory])
      assert.equal(converted.code, 0, converted.out + converted.err)
    }
    await earlier.start()
    const after = await allJobs(earlier)
    assert.equal([after.slice(0, -1), after.at(-1)?.job], [before.slice(0, -1), job])
  },
)
