// Tests the conversion of the proxy machine's files. test/real/overflow/single-partition.test.ts has
// the part that changes Slurm.

import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { grantedFields, grantedQueue, readProxy } from '../../../cli/agent/overflow/spool.ts'
import { migrateOverflowRecords, migrateOverflowSettings } from '../../../node/overflow/migrate.ts'
import { openRecords, recordsFile } from '../../../node/overflow/service/state.ts'
import { overflowPaths, readSettings } from '../../../node/overflow/settings.ts'
import { codeOf } from '../../../node/system/failure.ts'
import { assert, eventually, suite, type Context } from '../../harness.ts'

const t = suite('migration: the state of overflow')
const sample = JSON.parse(
  readFileSync(join(import.meta.dirname, '../../fixtures/overflow-0.7.0.json'), 'utf8'),
) as Record<'files' | 'links', Record<string, string>>

function machineOf(ctx: Context) {
  const root = ctx.tmp()
  for (const [name, text] of Object.entries(sample.files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  for (const [name, target] of Object.entries(sample.links)) symlinkSync(target, join(root, name))
  const paths = {
    settings: join(root, overflowPaths.settings),
    state: join(root, overflowPaths.state),
    run: join(root, overflowPaths.run),
    spool: join(root, overflowPaths.spool),
  }
  const setController = (line: string) =>
    writeFileSync(join(root, 'scontrol'), `#!/bin/sh\n${line}\n`, { mode: 0o755 })
  setController('echo No reservations in the system')
  const lines: string[] = []
  const log = (line: string): void => void lines.push(line)
  const slurm = { partition: 'grid', searchPath: root, slurmConf: join(root, 'slurm.conf') }
  const backups = join(paths.state, 'backups')
  return {
    paths,
    lines,
    setController,
    file: recordsFile(paths),
    records: () => openRecords({ paths, log }),
    backups: () => readdirSync(backups).map((name) => readFileSync(join(backups, name), 'utf8')),
    async migrate(signal = ctx.signal) {
      migrateOverflowSettings(paths)
      await migrateOverflowRecords({ ...slurm, signal }, log, paths)
    },
  }
}

t('the state of 0.7.0 opens whole, and is converted once, after a backup', async (ctx) => {
  const { paths, file, migrate, records, backups, lines } = machineOf(ctx)
  const before = readFileSync(file, 'utf8')
  await migrate()
  const { save, ...tables } = records()
  const { moves: _, ...stored } = JSON.parse(before) as Record<string, unknown[]>
  assert.equal(stored['proxies']!.length, 4)
  const lists = Object.entries(tables).map(([name, table]) => [name, [...table.values()]])
  assert.equal(Object.fromEntries(lists), stored)
  assert.equal(readSettings(paths.settings)!.autoConstraints, 'on')
  const spool = join(paths.spool, '2001')
  const { pid, claimant } = readProxy(spool, 4)!
  assert.equal([pid, claimant, grantedQueue(spool, 4)], [1_156, 'agent', 'main'])
  assert.equal(grantedFields(spool, 4), { Exclusive: 'NO', NumNodes: '1' })

  tables.barred.clear()
  save()
  await migrate()
  assert.equal([backups(), lines.length], [[before], 1])
})

const place = { submitted: 1, accrued: 1, priority: 1 }
const proxy = { id: 7, restarts: 0, place, uid: 2_001, cores: 1, limitMinutes: 60 }

t('settings and records of 0.5.0 get what they lack', async (ctx) => {
  const { paths, file, migrate, records, backups } = machineOf(ctx)
  const { autoConstraints: _, ...settings } = readSettings(paths.settings)!
  const proxies = [proxy, { ...proxy, id: 8, limitMinutes: 0 }]
  const texts = [settings, { proxies, returns: [], moves: [], barred: [] }].map((one) =>
    JSON.stringify(one),
  )
  writeFileSync(paths.settings, texts[0]!)
  writeFileSync(file, texts[1]!)
  await migrate()
  assert.equal(readSettings(paths.settings), { ...settings, autoConstraints: 'off' })
  assert.equal(records().proxies.get(7), { ...proxy, arrayId: 7 })
  assert.equal([...records().limits.values()], [{ id: 7, minutes: 60, at: 0 }])
  assert.equal(backups().toSorted(), texts.toSorted())
})

t('records of 0.6.0 keep their pauses, and get no further limit', async (ctx) => {
  const { file, migrate, records } = machineOf(ctx)
  const pause = { id: 9, until: 5, count: 2 }
  const proxies = [{ ...proxy, arrayId: 3 }]
  writeFileSync(file, JSON.stringify({ proxies, returns: [], pauses: [pause], barred: [] }))
  await migrate()
  const { proxies: known, pauses, limits } = records()
  assert.equal(
    [known.get(7), pauses.get(9), limits.size],
    [proxies[0], { ...pause, returns: 0 }, 0],
  )
})

t(
  'the records wait for the controller, and stay unchanged if the service stops first',
  async (ctx) => {
    const { file, migrate, records, setController, lines } = machineOf(ctx)
    const before = readFileSync(file, 'utf8')
    setController('echo Unable to contact slurm controller >&2; exit 1')
    const stop = new AbortController()
    const stopped = migrate(stop.signal)
    await eventually(() => lines.length === 1)
    stop.abort()
    await stopped
    assert.equal(readFileSync(file, 'utf8'), before)

    const done = migrate()
    await eventually(() => lines.length === 2)
    assert.match(lines[1]!, /^waiting for Slurm: .*Unable to contact/)
    setController('true')
    await done
    assert.equal(records().proxies.size, 4)
  },
)

t('records of a later format are refused and left alone', async (ctx) => {
  const { file, migrate } = machineOf(ctx)
  writeFileSync(file, '{"format":2}')
  assert.equal(await migrate().catch(codeOf), 'later_format')
  assert.equal(readFileSync(file, 'utf8'), '{"format":2}')
})
