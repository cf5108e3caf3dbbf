// Tests the agent of the proxy machine in a temporary spool, without Slurm or a daemon.

import { mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Round } from '../../../../cli/agent/duty.ts'
import { forwardingDuties } from '../../../../cli/agent/overflow/duties.ts'
import type { Context } from '../../../../cli/base/command.ts'
import { overflowPaths, type OverflowSettings } from '../../../../node/overflow/settings.ts'
import { versionName } from '../../../../node/overflow/spool.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite("the duties of a proxy machine's agent")

t('[FORWARD-1] an agent leaves the spool of a later setup to its successor', async (ctx) => {
  const directory = ctx.tmp()
  const real = { ...overflowPaths }
  ctx.after(() => Object.assign(overflowPaths, real))
  Object.assign(overflowPaths, { settings: join(directory, 'settings.json') })
  const settings: OverflowSettings = {
    partition: 'grid',
    nodes: ['proxy'],
    address: 'localhost',
    port: 1,
    cpusPerNode: 1,
    proxiesMax: 1,
    proxiesPerUserMax: 1,
    autoConstraints: 'on',
    launcher: join(directory, 'gridnode'),
    directory,
    searchPath: directory,
    slurmConf: join(directory, 'slurm.conf'),
  }
  writeFileSync(overflowPaths.settings, JSON.stringify(settings))
  const spool = join(directory, 'users/1000')
  const env = { HOME: directory, PATH: directory, GRIDNODE_USER: 'ada' }
  const terminal = { env, cwd: spool, nowEpochMs: Date.now }
  const context = { directory, terminal, client: () => ({}) } as unknown as Context
  const startAgent = async () => {
    mkdirSync(spool, { recursive: true })
    return (await forwardingDuties(context)).find(({ name }) => name === 'proxies')!
  }
  const round = { signal: ctx.signal } as Round

  const former = await startAgent()
  assert.ok(former.isNeeded())
  // A real agent keeps the inode in use as its working directory.
  renameSync(spool, join(directory, 'removed'))
  const successor = await startAgent()
  await former.round(round)
  assert.equal([former.isNeeded(), readdirSync(spool)], [false, [versionName]])
  await successor.round(round)
  assert.equal([successor.isNeeded(), readdirSync(spool)], [true, ['pulse', versionName]])
})
