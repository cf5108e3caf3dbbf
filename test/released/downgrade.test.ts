// A site of the previous release is upgraded, downgraded and upgraded again while it has own and guest
// jobs in every state. test/outside/downgrade.ts follows the manual on Slurm.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  globSync,
  mkdirSync,
  readdirSync,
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
import { previousRelease } from '../../node/downgrade/downgrade.ts'
import type { Finding } from '../../node/downgrade/findings.ts'
import { recorderPrefix } from '../../node/host/lookups/recorder.ts'
import * as keyspace from '../../node/store/keyspace.ts'
import type { JobDetail } from '../../protocol/api/jobs.ts'
import { gridnode, gridnodeAs, run } from '../e2e/command.ts'
import { ended, entriesOf, settled, untilJob, waitForLinks } from '../e2e/federation.ts'
import { program, siteAt, type Site } from '../e2e/site.ts'
import { assert, eventually, suite } from '../harness.ts'
import { bothVerify, openPair } from './pair.ts'
import { checkout, lastBefore, named, programOf } from './versions.ts'

const t = suite('downgrade to the previous release')
const options = [
  ...'--scheduler embedded --cores 4 --memory 16GiB'.split(' '),
  ...['market.window=15s', 'scheduler.sandbox=none', 'tariff.task=1 cr'].map(
    (one) => `--set=${one}`,
  ),
]

/** The fields of records that the release lacks. Each new one needs a decision in node/downgrade/. */
const newFields = {
  ignored: 'blocks sinceEpochMs idleEpochMs isUnrecorded',
  handled: 'isUnrecorded',
}

/** Returns `FILE FIELD` for each field in the modules that define records. */
function recordFields(root: string): Set<string> {
  const files = globSync('protocol/{machine/model,rules/ledger}/{*-records,tables}.ts', {
    cwd: root,
  })
  return new Set(
    files.flatMap((file) => {
      const fields = readFileSync(join(root, file), 'utf8').match(/(?<=readonly )\w+(?=\??:)/g)
      return fields?.map((field) => `${file} ${field}`) ?? []
    }),
  )
}

t('the target is the release before this version', () => {
  const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as {
    version: string
  }
  assert.equal(previousRelease.version, `0.${Number(version.split('.')[1]) - 1}.0`)
})

const version = named(previousRelease.version.split('.')[1]!)

t('the conversion covers every new table, field and config key', async (ctx) => {
  const root = dirname(dirname(programOf(ctx, version)))
  const { storedTables } = (await import(join(root, 'node/store/keyspace.ts'))) as typeof keyspace
  assert.equal(keyspace.storedTables.toSorted(), storedTables.toSorted())
  const known = recordFields(root)
  const added = [...recordFields(checkout)].filter((one) => !known.has(one))
  assert.equal(
    added.map((one) => one.split(' ')[1]!).toSorted(),
    Object.values(newFields).join(' ').split(/\s+/).toSorted(),
  )
  const { configKeys } = (await import(join(root, 'node/config/reference.ts'))) as typeof reference
  const pathOf = ({ section, name }: reference.ConfigKey): string => `${section}.${name}`
  const released = new Set(configKeys().map(pathOf))
  const unknown = reference
    .configKeys()
    .map(pathOf)
    .filter((key) => !released.has(key))
  assert.equal([...new Set(unknown)].toSorted(), [...newKeys].toSorted())
})

t('the release accepts the converted config of a new site, and its codes remain', async (ctx) => {
  const [old, where] = [programOf(ctx, version), ['--dir', join(ctx.tmp(), 'site')]]
  const { acceptableCodes, formerCodes } = (await import(
    join(old, '../../node/downgrade/findings.ts')
  )) as typeof previousRelease
  for (const [own, ...words] of [
    [program, 'init', ...options, '--listen=none', '--found=testers', 'new.example'],
    [program, 'downgrade'],
    [program, 'downgrade', `--accept=${[...acceptableCodes, ...formerCodes].join()}`],
    [old, 'downgrade', '--dry-run'],
  ]) {
    const ran = await run(own!, [...words, ...where])
    assert.equal(ran.code, 0, ran.out + ran.err)
  }
})

t('a task that 0.5.0 has staged starts with the command of this version', async (ctx) => {
  const [cwd, old] = [ctx.tmp(), programOf(ctx, named('5'))]
  const { recorderProgram } = (await import(join(old, '../../node/host/lookups/recorder.ts'))) as {
    recorderProgram: string
  }
  mkdirSync(join(cwd, '.gridnode'))
  writeFileSync(join(cwd, '.gridnode/record'), recorderProgram)
  const printed = execFileSync('env', [...recorderPrefix, 'echo', 'a'], { cwd, encoding: 'utf8' })
  assert.equal(printed, 'a\n')
})

t('own and guest jobs continue through every change of version and are paid once', async (ctx) => {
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
    const words = [
      '--quiet',
      '--walltime=30m',
      '--in=input',
      '--no-share',
      `--sites=${host.name}`,
      ...more,
    ]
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
    const fragment =
      'user.ada.allocation = "777 cr a month"\nguests.copies = true\ndata.module_maintainers = ["root"]\n'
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
  const more = `--project=grant --add --amount=111 --start=${year}-01-01 --end=${year}-12-31`
  await ada(current, 'billing', 'allocation', 'set', ...more.split(' '))
  await ada(current, 'sites', 'federation', 'policy', `--governor=${peer.name}`)
  await ada(peer, 'drain')
  await submit(current, peer, '.')
  const command = ['admin', 'downgrade', '--dir', directory]
  assert.match((await gridnode(...command)).err, /a daemon is already running/)

  await swap(current, old, async () => {
    assert.match(
      (await gridnode(...command, '--dry-run')).out,
      /^Loss: [^]*^ {4}data\.module_maintainers$[^]*can be downgraded to 0\.6\.0/m,
    )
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

  // The previous release can go back further.
  const older = siteAt(ctx, old.name, directory, [], programOf(ctx, lastBefore(version.name)))
  await swap(old, older, async () => {
    const ran = await run(old.program, command)
    assert.equal(ran.code, 0, ran.out + ran.err)
  })
  await swap(older, current)
  assert.equal(readlinkSync(link), deployed)
  assert.match(await ada(current, 'billing', 'allocation', 'show', '--project=grant'), /666/)
  assert.match(await ada(current, 'sites', 'federation'), /governors +today/)
  assert.equal(await ada(current, 'logs', '100000001'), 'job-0')
  writeFileSync(join(folder, 'last-gate'), '')
  await check(current, jobs.slice(0, 6))
  const starts = readFileSync(join(folder, 'starts'), 'utf8').trim().split('\n')
  assert.equal(starts.toSorted(), jobs.map(({ name }) => name).toSorted())
  const payments = (await entriesOf(current)).filter(({ kind }) => kind === 'accept')
  assert.equal(payments.length, jobs.filter(({ isPaid }) => isPaid).length)
})

t("each version copies back the other's batch jobs, and collects its guests", async (ctx) => {
  const sandboxed = options.filter((one) => !one.includes('sandbox'))
  const pair = await openPair(ctx, version, { earlier: sandboxed, today: sandboxed })
  const { folder, earlier: old, today: peer } = pair
  const current = siteAt(ctx, old.name, old.directory)
  const as = (site: Site, name: string, words: string[], host = peer) => {
    const env = {
      GRIDNODE_USER_KEY: join(folder, 'key'),
      // A job that starts later gets a snapshot, even if it then runs in place.
      GRIDNODE_BATCH_OPTIONS:
        host === site ? '--policy=cheapest --begin=now+1' : `--sites=${host.name}`,
      GRIDNODE_BATCH_HELPER: 'off',
      XDG_STATE_HOME: join(folder, `state-${name}`),
    }
    return run(site.program, words.toSpliced(1, 0, '--dir', site.directory), {
      env,
      cwd: join(folder, name),
    })
  }
  const ids = new Map<string, string>()
  const start = async (home: Site, host: Site, name: string) => {
    mkdirSync(join(folder, name))
    for (const file of ['input', 'log']) writeFileSync(join(folder, name, file), 'sent\n')
    const script =
      "trap 'echo ran >>log; echo ended; exit 0' USR1; echo ready; while :; do sleep 1 & wait; done 2>/dev/null"
    const sbatch = `compat --as slurm/sbatch -- -t 20 -o out -J ${name} --wrap`.split(' ')
    const ran = await as(home, name, [...sbatch, script], host)
    assert.equal(ran.code, 0, ran.err)
    ids.set(
      name,
      (JSON.parse((await as(home, name, ['status', '--json', name])).out) as JobDetail).job,
    )
    await eventually(async () => (await as(home, name, ['logs', name])).out.includes('ready'))
  }
  const finish = async (home: Site, name: string): Promise<void> => {
    const ran = await as(
      home,
      name,
      `compat --as slurm/scancel -- -b -s USR1 -n ${name}`.split(' '),
    )
    assert.equal(ran.code, 0, ran.err)
    assert.equal((await ended(home, ids.get(name)!)).state, 'done')
  }
  const copyBack = async (home: Site, name: string): Promise<void> => {
    const { err } = await as(home, name, ['compat', '--as', 'slurm/sacct', '--'])
    const files = readdirSync(join(folder, name)).map((file) => [
      file,
      readFileSync(join(folder, name, file), 'utf8'),
    ])
    assert.equal(
      Object.fromEntries(files),
      { input: 'sent\n', log: 'sent\nran\n', out: 'ready\nended\n' },
      `${name}: ${err}`,
    )
  }
  const blockers = async (...words: string[]): Promise<string[]> => {
    await current.stop()
    const { out } = await gridnode('downgrade', '--json', '--dir', old.directory, ...words)
    return (JSON.parse(out) as { blockers: Finding[] }).blockers.map(({ code }) => code)
  }
  const cross = async (from: Site, to: Site, label: string, swap: () => Promise<void>) => {
    await start(from, peer, `${label}-ended`)
    await finish(from, `${label}-ended`)
    await start(from, peer, `${label}-own`)
    await start(peer, from, `${label}-guest`)
    await swap()
    await to.start()
    await waitForLinks({ sites: [to, peer] })
    await copyBack(to, `${label}-ended`)
    for (const [home, name] of [
      [to, 'own'],
      [peer, 'guest'],
    ] as const) {
      await finish(home, `${label}-${name}`)
      await copyBack(home, `${label}-${name}`)
    }
  }

  await cross(old, current, 'up', async () => {
    await old.stop()
    writeFileSync(join(old.directory, 'init-defaults.toml'), 'accounts.in_place = true')
  })
  await start(current, current, 'in-place')
  await cross(current, old, 'down', async () => {
    assert.equal(await blockers(), ['file_checks'])
    assert.match((await run(old.program, ['start', '--dir', old.directory])).err, /version is 5/)
    assert.equal(await blockers('--accept=file_checks'), [])
  })
  await finish(old, 'in-place')
  await copyBack(old, 'in-place')
  await settled({ sites: [old, peer] })
  await bothVerify(pair)
  assert.equal((await entriesOf(old)).filter(({ kind }) => kind === 'accept').length, 6)
})
