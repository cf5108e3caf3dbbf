// Tests `init` with a deployed config, and the repetition of `init` and `join`.

import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  chownSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  lstatSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { checkConfig } from '../../../node/check-config.ts'
import { readConfig } from '../../../node/config/config.ts'
import { privatePaths } from '../../../node/config/files/permissions.ts'
import {
  openSandbox,
  sandboxArguments,
  temporaryName,
} from '../../../node/scheduler/processes/sandbox.ts'
import { backUp } from '../../../node/site/backup.ts'
import { init, join as joinFederation } from '../../../node/site/enroll.ts'
import { acquireLock } from '../../../node/site/lock.ts'
import { restore } from '../../../node/site/restore.ts'
import { openStore } from '../../../node/store/level.ts'
import { program } from '../../e2e/site.ts'
import { assert, suite } from '../../harness.ts'
import { withReadableCheckout } from '../../readable-tree.ts'
import { deployConfig, minimalConfig } from '../config/deployed.ts'
import { listen, startSponsor } from './sponsor.ts'

const t = suite('deployed configs and repeated init')
const site = 'b.example'
const configIn = (directory: string): string => join(directory, 'gridnode.toml')

function stateOf(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' }).map(
    (name) => `${name} ${lstatSync(join(directory, name)).ctimeMs}`,
  )
}

t(
  'a minimal file yields the config that init would write, and overrides its defaults',
  async (ctx) => {
    const [written, linked, inPlace] = [ctx.tmp(), ctx.tmp(), ctx.tmp()]
    const { main, include } = deployConfig(ctx)
    await init({ directory: written, site, listen })
    await init({ directory: linked, config: main })
    copyFileSync(main, configIn(inPlace))
    await init({ directory: inPlace })
    for (const directory of [linked, inPlace]) {
      assert.equal(readConfig(configIn(directory)), readConfig(configIn(written)))
      assert.equal(readFileSync(configIn(directory), 'utf8'), minimalConfig)
    }
    writeFileSync(join(include, 'a.toml'), 'scheduler.kind = "slurm"\naccounts.shared = true', {
      mode: 0o644,
    })
    assert.equal(readConfig(configIn(linked)).accounts.shared, true)
  },
)

t(
  'a repeated init needs neither the lock nor the root key, and rejects contradictions',
  async (ctx) => {
    const directory = ctx.tmp()
    const options = { directory, site, listen, found: 'grid', set: { 'data.allow': '[]' } }
    const { federation } = await init(options)
    rmSync(join(directory, 'keys/root.key'))
    // A crash may prevent this file from being written.
    rmSync(join(directory, 'membership.json'))
    assert.equal((await init(options)).changed, false)
    const lock = acquireLock(directory)
    ctx.after(() => lock.release())
    const before = stateOf(directory)
    const again = await init(options)
    assert.equal([again.changed, again.federation], [false, federation])
    await assert.rejects(init({ ...options, found: 'other' }), /it cannot found other/)
    await assert.rejects(init({ ...options, listen: [] }), /differ in network.listen; nothing/)
    await assert.rejects(
      init({ ...options, set: { 'log.level': '"warn"' } }),
      /differ in log.level/,
    )
    assert.equal(stateOf(directory), before)
  },
)

t('init and check list every value that the deployed files do not determine', async (ctx) => {
  const directory = ctx.tmp()
  const { main, include } = deployConfig(ctx, { 'a.toml': 'data.from = []' })
  const { notes } = await init({ directory, config: main })
  const { defaults } = await checkConfig({ file: main, directory })
  assert.ok(defaults.includes('credit.default_limit = "10000 cr"'))
  assert.match(notes.join(), defaults.join('\n  '))
  writeFileSync(join(include, 'b.toml'), defaults.join('\n'), { mode: 0o644 })
  assert.equal((await checkConfig({ file: main, directory })).defaults, [])
  assert.equal(readConfig(main), readConfig(configIn(directory)))
})

t('a deployed file must name its scheduler, even if none responds', async (ctx) => {
  const [directory, { main }] = [ctx.tmp(), deployConfig(ctx)]
  await assert.rejects(init({ directory, config: main, look: true }), /names no scheduler/)
  assert.equal(readdirSync(directory), [])
  assert.match((await checkConfig({ file: main, directory })).warnings.join(), 'names no scheduler')
})

t('a deployed file must locate a scheduler that only the shell finds', async (ctx) => {
  const [directory, bin, path] = [ctx.tmp(), ctx.tmp(), process.env['PATH']]
  writeFileSync(join(bin, 'lsid'), '#!/bin/sh\necho LSF 10.1\n', { mode: 0o755 })
  process.env['PATH'] = `${bin}:${path}`
  ctx.after(() => void (process.env['PATH'] = path))
  const { main, include } = deployConfig(ctx, { 'a.toml': 'scheduler.kind = "lsf"' })
  const options = { directory, config: main, look: true }
  await assert.rejects(init(options), /add these keys .*\n {2}\[scheduler\]\n {2}bin = /)
  writeFileSync(join(include, 'b.toml'), `scheduler.bin = "${bin}"`, { mode: 0o644 })
  assert.equal((await init(options)).created, true)
})

t('a member accepts an expired token of its federation, and no token of another', async (ctx) => {
  const sponsor = await startSponsor(ctx, 'a.example')
  const directory = ctx.tmp()
  await init({ directory, site, listen })
  const redeem = async (token: string): Promise<boolean> =>
    (await joinFederation({ directory, token, timeoutMs: 600_000 })).changed
  // The sponsor admits the site, but its response is lost and the token is replaced.
  sponsor.meddle = () => '{}'
  await assert.rejects(redeem(sponsor.invite()), /cannot parse/)
  await assert.rejects(init({ directory, found: 'own' }), /has asked to join a federation/)
  sponsor.meddle = undefined
  assert.equal(await redeem(sponsor.invite()), true)
  rmSync(join(directory, 'keys/root.key'))
  assert.equal(
    [await redeem(sponsor.invite({ expires: 1_000 })), sponsor.requests.length],
    [false, 2],
  )
  const other = await startSponsor(ctx, 'x.example')
  await assert.rejects(redeem(other.invite()), /the token is for another federation/)
  await assert.rejects(init({ directory, found: 'test' }), /a.example founded; it cannot found/)
})

t('init resumes after a kill between any two moves, and keeps a completed site', async (ctx) => {
  const names = ['db', 'db.commits', 'init-defaults.toml', 'membership.json', 'keys']
  for (let moved = 0; moved <= names.length; moved++) {
    const directory = ctx.tmp()
    writeFileSync(configIn(directory), minimalConfig, { mode: 0o644 })
    const first = await init({ directory, found: 'grid' })
    const building = join(directory, '.unfinished/site')
    mkdirSync(building, { recursive: true })
    writeFileSync(join(building, '../moving'), names.slice(0, -1).join('\n'))
    for (const name of names.slice(moved)) renameSync(join(directory, name), join(building, name))
    const { federation } = await init({ directory, found: 'grid' })
    assert.equal(federation === first.federation, moved === names.length)
    assert.equal((await init({ directory })).federation, federation)
  }
})

t('an existing site adopts a copied or moved config, but loses no key', async (ctx) => {
  for (const transfer of [copyFileSync, renameSync]) {
    const directory = ctx.tmp()
    const { main: config } = deployConfig(ctx)
    await init({ directory, site, listen })
    assert.equal((await init({ directory, found: 'grid' })).federationName, 'grid')
    const before = readConfig(configIn(directory))
    await assert.rejects(init({ directory, config }), /omits or changes keys .*accounts.shared/)
    transfer(configIn(directory), config)
    for (const changed of [true, false])
      assert.equal((await init({ directory, config })).changed, changed)
    assert.equal(
      [readlinkSync(configIn(directory)), readConfig(configIn(directory))],
      [config, before],
    )
  }
})

t('a backup contains the whole config, and a restore keeps or recreates the link', async (ctx) => {
  const [directory, backup, empty, fresh] = [ctx.tmp(), ctx.tmp(), ctx.tmp(), ctx.tmp()]
  const { main: config } = deployConfig(ctx, { 'a.toml': 'tariff.task = "3 cr"' })
  await init({ directory, config, found: 'grid' })
  const expected = readConfig(configIn(directory))
  const store = await openStore(join(directory, 'db'))
  try {
    await backUp({ directory, store, target: backup })
  } finally {
    await store.close()
  }
  assert.equal((await restore({ directory, backup, replace: true })).keptConfig, config)
  const restoreTo = (target: string): ReturnType<typeof restore> =>
    restore({ directory: target, backup, rootKey: { path: join(directory, 'keys/root.key') } })
  assert.equal((await restoreTo(empty)).keptConfig, config)
  const text = readFileSync(config, 'utf8')
  writeFileSync(config, text.replace(site, 'other.example'))
  assert.equal((await restoreTo(ctx.tmp())).unusedConfig, {
    path: config,
    reason: 'it configures the site other.example',
  })
  rmSync(config)
  assert.match((await restoreTo(fresh)).unusedConfig!.reason, 'no such file')
  writeFileSync(config, text, { mode: 0o644 })
  assert.equal(readConfig(configIn(fresh)), expected)
  await init({ directory: fresh, config, found: 'grid' })
  for (const one of [directory, empty, fresh]) {
    assert.equal([readlinkSync(configIn(one)), readConfig(configIn(one))], [config, expected])
  }
})

t('the sandbox hides a linked config, but not the files beside it', async (ctx) => {
  const [directory, task] = [ctx.tmp(), ctx.tmp()]
  const { main, include } = deployConfig(ctx, { 'a.toml': '# secret' })
  await init({ directory, config: main })
  const other = join(dirname(main), 'other')
  writeFileSync(other, 'public')
  mkdirSync(join(task, temporaryName), { recursive: true })
  const hide = privatePaths(configIn(directory))
  const { sandbox } = await openSandbox({
    kind: 'auto',
    hide,
    show: [dirname(main)],
    network: true,
  })
  if (!sandbox) return ctx.skip('requires bubblewrap')
  const [bwrap = '', ...args] = sandboxArguments(sandbox, { directory: task })
  const { stdout } = spawnSync(bwrap, [...args, 'cat', main, join(include, 'a.toml'), other])
  assert.equal(stdout.toString(), 'public')
})

t(
  'root creates the site as the owner of the directory, who must be able to read the config',
  (ctx) => {
    if (process.getuid?.() !== 0) ctx.skip('requires root')
    const [directory, nobody] = [ctx.tmp(), 65_534]
    const { main } = deployConfig(ctx, { 'a.toml': 'scheduler.kind = "none"' })
    chownSync(directory, nobody, nobody)
    const [command, ...args] = [...withReadableCheckout(ctx), program]
    const run = () =>
      spawnSync(
        command,
        [...args, 'init', '--dir', directory, '--config', main, '--found', 'grid'],
        {
          encoding: 'utf8',
        },
      )
    assert.match(run().stderr, /permission\s+denied\s+for\s+user\s+65534/)
    assert.equal(readdirSync(directory), [])
    chmodSync(dirname(main), 0o755)
    assert.equal(run().stderr, '')
    const started = spawnSync(program, ['start', '--dir', directory], { encoding: 'utf8' })
    assert.match(started.stderr, 'belong to user 65534')
    const names = ['.', ...readdirSync(directory, { recursive: true, encoding: 'utf8' })]
    assert.equal(
      names.filter((name) => lstatSync(join(directory, name)).uid !== nobody),
      [],
    )
    assert.match(run().stdout, 'nothing was changed')
  },
)
