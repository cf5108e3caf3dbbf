// Tests how a leader tracks its standby, and which sites may use failover.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { localMachine, parseConfig } from '../../../node/config/config.ts'
import { configDigest } from '../../../node/config/files/sources.ts'
import { whyFailoverUnsafe } from '../../../node/config/isolation.ts'
import { openStandbyWatch } from '../../../node/monitoring/standby-watch.ts'
import { readStandby, writeStandby } from '../../../node/site/failover/status-files.ts'
import { assert, suite } from '../../harness.ts'
import { deployConfig } from '../config/deployed.ts'

const t = suite('failover standby and preconditions')

t(
  '[FAILOVER-13] the active daemon reports a standby only while the standby updates its heartbeat file',
  () => {
    let [nowMs, file] = [0, { machine: 'head1', version: '1', counter: 7 }]
    const clock = { monotonicMs: () => nowMs, every: () => ({ stop: () => undefined }) }
    const watch = openStandbyWatch({
      leader: 'head1',
      read: () => file,
      configDigest: () => '',
      clock,
    })
    assert.equal(watch.status(), { leader: 'head1' })
    ;[nowMs, file] = [1_000, { machine: 'head2', version: '2', counter: 1 }]
    assert.equal(watch.status().standby, { machine: 'head2', version: '2' })
    nowMs += 120_000
    assert.equal(watch.status(), { leader: 'head1' })
    assert.equal(watch.facts(), { unseenMs: 120_000, lastMachine: 'head2' })
  },
)

t('[FAILOVER-13] the leader detects a standby that lacks a config file', (ctx) => {
  const limit = 'credit.default_limit = "0 cr"'
  const directory = ctx.tmp()
  const [own, other] = [deployConfig(ctx, { 'a.toml': limit }), deployConfig(ctx)]
  const watch = openStandbyWatch({
    leader: 'head1',
    read: () => readStandby(directory),
    configDigest: () => configDigest(own.main),
  })
  ctx.after(() => watch.stop())
  const update = (counter: number): boolean => {
    const status = { machine: 'head2', version: '1', pid: 1, counter }
    writeStandby(directory, { ...status, configDigest: configDigest(other.main) })
    watch.status()
    return watch.facts().hasOtherConfig ?? false
  }
  assert.equal([1, 2, 3].map(update), [false, false, true])
  writeFileSync(join(other.include, 'a.toml'), limit)
  assert.equal(update(4), false)
})

t(
  '[FAILOVER-14] failover needs a sandbox or separate job accounts, unless the config accepts the risk',
  () => {
    const isRefused = (scheduler: string, accounts = '', isSandboxed = false, after = '20s') => {
      const text =
        `[site]\nname = "a.example"\n[network]\nlisten = []\n[failover]\ntimeout = "${after}"\n` +
        `[scheduler]\n${scheduler}\n[accounts]\n${accounts}\n`
      const config = parseConfig(text, 'gridnode.toml', localMachine())
      return whyFailoverUnsafe(config, isSandboxed) !== undefined
    }
    const [slurm, embedded] = ['kind = "slurm"', 'kind = "embedded"']
    assert.equal(
      [isRefused(slurm), isRefused(slurm, 'shared = false', true), isRefused(embedded)],
      [true, true, true],
    )
    const accepted = [
      isRefused(slurm, 'shared = true'),
      isRefused(slurm, 'map = ["* * * = gridjob"]'),
      isRefused(slurm, '', false, 'off'),
      isRefused(embedded, '', true),
      isRefused(`${embedded}\nsandbox = "none"`),
      isRefused('kind = "none"'),
    ]
    assert.equal(accepted.indexOf(true), -1)
  },
)
