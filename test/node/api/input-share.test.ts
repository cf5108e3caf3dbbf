// Tests each user's share of the spool for the inputs of open jobs, on a real daemon.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { openFederation } from '../../e2e/federation.ts'
import { cancel, newUser, submit, type User } from '../../e2e/jobs.ts'
import { assert, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'

const t = suite('share of the spool for inputs')

t("[SHARE-3] one user's pending inputs leave space for other users", async (ctx) => {
  const federation = await openFederation(ctx, {
    sites: [{ name: 'a.example', cores: 1 }],
    set: { 'staging.spool_max': '"10MiB"' },
  })
  const site = federation.site('a.example')
  const [ada, bob] = [newUser('ada'), newUser('bob')]
  const fileOf = (kibibytes: number): string => {
    const path = join(ctx.tmp(), 'data')
    writeFileSync(path, randomBytes(kibibytes * 1_024))
    return path
  }
  const submitWith = (user: User, path: string): Promise<string> =>
    submit(site, {
      user,
      script: 'true',
      inputs: [{ path, name: 'data' }],
      options: { hold: true },
    })
  const [large, small, last] = [fileOf(8_000), fileOf(1_000), fileOf(500)]
  // Jobs with the same inputs count once.
  for (let jobs = 0; jobs < 3; jobs++) await submitWith(ada, large)
  const second = await submitWith(ada, small)
  const refusal =
    /the inputs of the active jobs of ada would take 9\.3 MiB of a share of 9(\.0)? MiB/
  await assert.rejects(submitWith(ada, last), refusal)
  await site.stop()
  await site.start()
  await assert.rejects(submitWith(ada, last), refusal)
  await submitWith(ada, large)
  await submitWith(bob, fileOf(400))
  await cancel(site, second, ada)
  await submitWith(ada, last)
})
