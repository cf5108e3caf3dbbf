// A site of the previous release is upgraded, downgraded and upgraded again while it has own and guest
// jobs in every state. test/outside/downgrade.ts follows the manual on Slurm.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  mkdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  watch,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { newKeys } from '../../node/config/downgrade/released-config.ts'
import * as reference from '../../node/config/reference.ts'
import { droppedTables, suspendedTables } from '../../node/downgrade/convert.ts'
import { previousRelease } from '../../node/downgrade/downgrade.ts'
import * as keyspace from '../../node/store/keyspace.ts'
import { releasedPath } from '../../protocol/api/config-aliases.ts'
import { gridnode, gridnodeAs, run } from '../e2e/command.ts'
import { ended, entriesOf, settled, untilJob, waitForLinks } from '../e2e/federation.ts'
import { program, siteAt, type Site } from '../e2e/site.ts'
import { assert, suite } from '../harness.ts'
import { bothVerify, openPair } from './pair.ts'
import { allReleased, available, programOf } from './versions.ts'

const t = suite('downgrade to the previous release')
const options = [
  ...'--scheduler embedded --cores 4 --memory 16GiB'.split(' '),
  ...['market.window=15s', 'scheduler.sandbox=none', 'tariff.task=1 cr'].map(
    (one) => `--set=${one}`,
  ),
]
const previous = allReleased.filter(({ name }) => `0.${name}.0` === previousRelease.version)

for (const version of available(...previous)) {
  t('the conversion covers every table and config key that the release lacks', async (ctx) => {
    const root = dirname(dirname(programOf(ctx, version)))
    const { storedTables } = (await import(join(root, 'node/store/keyspace.ts'))) as typeof keyspace
    const known = new Set([...storedTables, ...droppedTables, ...suspendedTables])
    assert.equal(keyspace.storedTables.filter((table) => !known.has(table)).toSorted(), [
      'accountHistory',
      'archive',
      'usageErasures',
    ])
    const { configKeys } = (await import(
      join(root, 'node/config/reference.ts')
    )) as typeof reference
    const pathOf = ({ section, name }: reference.ConfigKey): string => `${section}.${name}`
    const released = new Set(configKeys().map(pathOf))
    const unknown = reference
      .configKeys()
      .filter((key) => !newKeys.has(key.section) && !newKeys.has(pathOf(key)))
      .map((key) => releasedPath(pathOf(key).split('.')).join('.'))
    assert.equal(
      unknown.filter((key) => !released.has(key)),
      [],
    )
  })

  t(
    'own and guest jobs continue through every change of version and are paid once',
    async (ctx) => {
      const pair = await openPair(ctx, version, { earlier: options, today: options })
      const { folder, earlier: old, today: peer } = pair
      const { directory } = old
      const current = siteAt(ctx, old.name, directory)
      writeFileSync(
        join(folder, 'task.sh'),
        `#!/bin/sh
echo $1 >>${folder}/starts
until [ -e ${folder}/$2 ] || [ ! -d ${folder} ]; do sleep 0.5; done
cat input
`,
      )
      const ada = async (site: Site, ...words: string[]): Promise<string> => {
        const ran = await gridnodeAs(site, words, { user: 'ada', folder })
        assert.equal(ran.code, 0, ran.out + ran.err)
        return ran.out.trim()
      }
      const jobs: { id: string; name: string; isGuest: boolean; isPaid: boolean }[] = []
      const submit = async (home: Site, host: Site, gate: string, ...more: string[]) => {
        const name = `job-${jobs.length}`
        writeFileSync(join(folder, 'input'), name)
        const words = ['--quiet', '--walltime=30m', '--in=input', `--sites=${host.name}`, ...more]
        if (home !== old) words.push('--no-share')
        const id = await ada(home, 'submit', ...words, 'task.sh', name, gate)
        jobs.push({ id, name, isGuest: home === peer, isPaid: home !== host })
        return id
      }
      const start = async (home: Site, host: Site, gate = 'gate', ...more: string[]) =>
        untilJob(home, await submit(home, host, gate, ...more), ({ tasks }) => tasks.running === 1)
      const swap = async (from: Site, to: Site, between?: () => unknown): Promise<void> => {
        const entries = await entriesOf(from)
        await from.stop()
        await between?.()
        await to.start()
        await waitForLinks({ sites: [to, peer] })
        assert.equal((await entriesOf(to)).slice(0, entries.length), entries)
      }

      await ended(old, await submit(old, peer, '.'))
      await start(peer, old)
      const held = [await submit(old, peer, '.', '--hold')]
      const [link, deployed] = [join(directory, 'gridnode.toml'), join(folder, 'etc/gridnode.toml')]
      await swap(old, current, () => {
        rmSync(join(directory, 'keys/root.key'))
        mkdirSync(join(folder, 'etc/gridnode.d'), { recursive: true, mode: 0o700 })
        renameSync(link, deployed)
        symlinkSync(deployed, link)
        const fragment = 'user.ada.allocation = "777 cr a month"\ndata.no_export = ["/patients"]\n'
        writeFileSync(join(folder, 'etc/gridnode.d/limits.toml'), fragment, { mode: 0o600 })
      })

      await ended(current, await submit(current, current, '.'))
      await start(current, current, 'last-gate')
      await start(current, peer)
      await start(peer, current, 'gate', '--cores=2')
      const queued = await submit(peer, current, '.')
      await untilJob(peer, queued, ({ taskRows }) => taskRows[0]?.state === 'queued')
      held.push(await submit(current, current, '.', '--hold'))
      const year = new Date().getUTCFullYear()
      const grant = `--project=grant --member=bob --amount=555 --start=${year}-01-01 --end=${year + 1}-12-31`
      await ada(current, 'billing', 'allocation', 'set', ...grant.split(' '))
      await ada(peer, 'drain')
      await submit(current, peer, '.')
      const command = ['admin', 'downgrade', '--dir', directory]
      assert.match((await gridnode(...command)).err, /a daemon is already running/)

      await swap(current, old, async () => {
        const blocked = await gridnode(...command)
        assert.equal(blocked.code, 1, blocked.err)
        assert.match(blocked.out, /^Blocked: [^]*^ {4}data\.no_export$[^]*--accept=config_limits/m)
        assert.match(blocked.out, /^ {4}project grant$/m)
        command.push('--accept=config_limits,allocations')
        assert.match((await gridnode(...command, '--dry-run')).out, /can be downgraded to 0\.3\.0/)
        assert.match((await run(old.program, ['start', '--dir', directory])).err, /version is 2/)
        const child = spawn(program, command, { stdio: 'ignore' })
        const commits = watch(join(directory, 'db.commits'), () => child.kill('SIGKILL'))
        await once(child, 'exit').finally(() => commits.close())
        const converted = await gridnode(...command)
        assert.equal(converted.code, 0, converted.out + converted.err)
      })

      assert.match(await ada(old, 'account'), /777/)
      await ada(peer, 'undrain')
      for (const id of held) await ada(old, 'release', id)
      writeFileSync(join(folder, 'gate'), '')
      const check = async (site: Site, some: typeof jobs): Promise<void> => {
        for (const { id, name, isGuest } of some) {
          const home = isGuest ? peer : site
          assert.equal([name, (await ended(home, id)).state], [name, 'done'])
          assert.equal(await ada(home, 'logs', id), name)
        }
      }
      await check(
        old,
        jobs.filter(({ name }) => name !== 'job-4'),
      )
      await settled({ sites: [old, peer] })
      await ada(old, 'ledger', 'snapshot')
      await bothVerify(pair)

      await swap(old, current)
      assert.equal(readlinkSync(link), deployed)
      assert.match(await ada(current, 'billing', 'allocation', 'show', '--project=grant'), /555/)
      writeFileSync(join(folder, 'last-gate'), '')
      await check(current, jobs.slice(0, 6))
      const starts = readFileSync(join(folder, 'starts'), 'utf8').trim().split('\n')
      assert.equal(starts.toSorted(), jobs.map(({ name }) => name).toSorted())
      const payments = (await entriesOf(current)).filter(({ kind }) => kind === 'accept')
      assert.equal(payments.length, jobs.filter(({ isPaid }) => isPaid).length)
    },
  )
}
