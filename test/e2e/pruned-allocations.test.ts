// A site that has pruned its ledger spends allocations.

import { join } from 'node:path'
import { assert, eventually, suite } from '../harness.ts'
import { run } from './command.ts'
import { ended } from './federation.ts'
import { allVerify, openPair } from './pair.ts'
import { type Site } from './site.ts'

const t = suite('allocations of pruned sites')
const options = [
  '--scheduler=embedded',
  '--cores=1',
  '--set=market.window="15s"',
  '--set=market.bid_validity="30s"',
  '--set=market.award_within="60s"',
  '--set=scheduler.sandbox="none"',
  '--set=ledger.retention="0s"',
]

t('[GRANT-7] a pruned site spends an allocation', async (ctx) => {
  const { folder, peer, main } = await openPair(ctx, {
    peer: options,
    main: options,
  })
  const cwd = ctx.tmp()
  const at = async (site: Site, command: string): Promise<string> => {
    const env = { GRIDNODE_DIR: site.directory, GRIDNODE_USER_KEY: join(folder, 'key') }
    const { code, out, err } = await run(site.program, command.split(' '), { env, cwd })
    assert.equal(code, 0, err)
    return out.trim()
  }
  const mirrors = [join(ctx.tmp(), 'one'), join(ctx.tmp(), 'two')]
  const prune = async (site: Site, below: number): Promise<void> => {
    await eventually(() => site.client.post('/v1/ledger/snapshot', {}))
    for (const directory of mirrors) await site.client.post('/v1/ledger/export', { directory })
    await eventually(() => site.client.post('/v1/ledger/prune', { below, mirrors }))
  }
  const submit = (home: Site, host: Site): Promise<string> =>
    eventually(() => at(home, `submit -q -t 1m --allocation chem --sites ${host.name} -- sleep 1`))

  for (let limit = 1; limit <= 512; limit++) {
    await peer.client.post('/v1/credit', { site: main.name, limit: String(limit) })
  }
  await prune(peer, 256)
  await at(peer, `federation policy --witness ${main.name} --authority ${main.name}`)
  await eventually(() => at(main, `federation grant ${peer.name} chem 500`))
  assert.equal((await ended(peer, await submit(peer, main))).state, 'done')

  await prune(peer, 512)
  // The host forgets its replay, and starts at the snapshot with the first job's cost.
  await main.stop()
  await main.start()
  assert.equal((await ended(peer, await submit(peer, main))).state, 'done')
  await allVerify(folder, [peer, main])
})
