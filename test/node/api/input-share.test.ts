// Tests each user's share of the spool for the inputs of open jobs, on a real daemon.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { toHex } from '../../../protocol/base/crypto.ts'
import { seal } from '../../../protocol/base/envelope.ts'
import { userSignerName } from '../../../protocol/rules/jobs/job.ts'
import { openFederation } from '../../e2e/federation.ts'
import { cancel, newUser, prepare, submit, type User } from '../../e2e/jobs.ts'
import { assert, suite } from '../../harness.ts'
import { randomBytes } from '../../seed.ts'

const t = suite('per-user share of the input spool')

t("[SHARE-3] one user's pending jobs cannot fill the spool with their inputs", async (ctx) => {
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
  const [large, refused] = [fileOf(8_000), fileOf(2_000)]
  const first = await submitWith(ada, large)
  const second = await submitWith(ada, large)
  // The files still count after the job that uploaded them has finished.
  await cancel(site, first, ada)
  const refusal =
    /would leave only 2\d\d(\.\d)? KiB of the spool free, and ada has other unfinished jobs/
  await assert.rejects(submitWith(ada, refused), refusal)
  // [EXPORT-6] Only the daemon's own archives are exempt.
  const options = { facts: { site_layers: { positions: [], bytes: 9_000_000 } } }
  const claimed = submit(site, {
    user: ada,
    script: 'true',
    inputs: [{ path: large, name: 'data' }],
    options,
  })
  await assert.rejects(claimed, /site software is not this site's/)
  await site.stop()
  await site.start()
  await assert.rejects(submitWith(ada, refused), refusal)
  // The space of the rejected upload is released immediately.
  const other = await submitWith(bob, fileOf(1_500))
  // A job that adds no files is accepted.
  const third = await submitWith(ada, large)
  await Promise.all([cancel(site, second, ada), cancel(site, third, ada), cancel(site, other, bob)])
  await submitWith(ada, fileOf(500))
})

t(
  "[SHARE-3] replacing a job's inputs with alter is refused if it exceeds the user's spool share",
  async (ctx) => {
    const federation = await openFederation(ctx, {
      sites: [{ name: 'a.example', cores: 1 }],
      set: { 'staging.spool_max': '"10MiB"' },
    })
    const site = federation.site('a.example')
    const user = newUser('ada')
    const work = (kibibytes: number) => {
      const path = join(ctx.tmp(), 'data')
      writeFileSync(path, randomBytes(kibibytes * 1_024))
      return { user, script: 'true', inputs: [{ path, name: 'data' }], options: { hold: true } }
    }
    await submit(site, work(10))
    const job = await submit(site, { ...work(10), inherits: true })
    const alter = async (kibibytes: number) => {
      const prepared = await prepare(work(kibibytes))
      await prepared.upload(site)
      const { treeHash, sizeBytes } = prepared.snapshot
      const change = { inputs: treeHash, inputs_bytes: sizeBytes }
      const body = {
        verb: 'alter',
        home: 'a.example',
        via: 'a.example',
        job,
        user: user.name,
        key: toHex(user.key.publicKey),
        at: Date.now(),
        nonce: toHex(randomBytes(16)),
        change,
      }
      const { note } = seal('request', body, { name: userSignerName(user.name), key: user.key })
      return site.client.post('/v1/ask', { site: 'a.example', note, args: {} })
    }
    await alter(8_000)
    await assert.rejects(alter(1_800), /ada has other unfinished jobs/)
    await assert.rejects(submit(site, work(1_800)), /ada has other unfinished jobs/)
    await alter(100)
  },
)
