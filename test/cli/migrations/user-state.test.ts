// Tests the migration of users' state, with the sample of a release and with its earlier forms.

import {
  chmodSync,
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { lock } from '../../../cli/base/lock-file.ts'
import { isMigrationDue, stateFormat } from '../../../cli/base/state-directory.ts'
import { openTable } from '../../../cli/base/state-table.ts'
import { processTerminal } from '../../../cli/base/terminal.ts'
import { migrateUserState, steps } from '../../../cli/migrations/migrate.ts'
import { openRecords, type JobRecord } from '../../../cli/results/records.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { assert, suite, type Context } from '../../harness.ts'
import { fixtureNode, lines, run, type Routes } from '../fixture-node.ts'

const t = suite("migration of users' state")

const sample = join(import.meta.dirname, '../../fixtures/user-state/0.7.0')
const [job, sampleBase] = ['fb36b21e1b93', '/tmp/sample']
const prefixOf = (base: string): string => sha256Hex(join(base, 'site')).slice(0, 16)

/** Copies the sample to a new home, as if its job had been submitted there. */
function openSample(ctx: Context) {
  const home = ctx.tmp()
  const [root, work, site] = ['.local/state/gridnode', 'work', 'site'].map((one) => join(home, one))
  cpSync(join(sample, 'state'), root!, { recursive: true })
  cpSync(join(sample, 'work'), work!, { recursive: true })
  for (const name of readdirSync(work!)) chmodSync(join(work!, name), 0o644)
  mkdirSync(site!)
  const moved = (path: string): string => readFileSync(path, 'utf8').replaceAll(sampleBase, home)
  for (const path of globSync(join(root!, '{submissions,batch/open,batch/scans}/*')))
    writeFileSync(path, moved(path))
  for (const path of globSync(join(root!, 'batch/handlings/*')))
    renameSync(path, path.replace(prefixOf(sampleBase), prefixOf(home)))
  const terminal = { ...processTerminal(), env: { HOME: home, GRIDNODE_BATCH_HELPER: 'off' } }
  const table = <Value>(name: string) => openTable<Value>({ terminal, directory: site! }, name)
  const responses = JSON.parse(moved(join(sample, 'responses.json'))) as Record<string, unknown>
  const backupOf = (path: string): string =>
    readFileSync(join(root!, 'backups/format-1', path), 'utf8')
  return { home, root: root!, work: work!, site: site!, terminal, table, responses, backupOf }
}

function put(path: string, text: string): string {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
  return path
}

/** Turns the sample's record into one of version 0.5.0, and returns its path. */
function withFormerRecord({ root }: ReturnType<typeof openSample>): string {
  const path = join(root, 'batch/open', job)
  const { earlyNames: _, ...record } = JSON.parse(readFileSync(path, 'utf8')) as JobRecord
  return put(path, JSON.stringify({ ...record, earlyCopies: { redirections: '' } }))
}

t('the job that version 0.7.0 has left is copied back', async (ctx) => {
  const { root, work, site, terminal, table, responses } = openSample(ctx)
  const routes: Routes = {
    ...Object.fromEntries(Object.entries(responses).map(([route, json]) => [route, { json }])),
    [`GET /v1/jobs/${job}/events`]: lines(responses[`GET /v1/jobs/${job}/events`]),
    [`PUT /v1/jobs/${job}/copy-back`]: { status: 204, bytes: '' },
  }
  await fixtureNode(ctx, routes, site)
  const { code, err } = await run(ctx, ['wait', '--dir', site, job], { env: terminal.env })
  assert.equal(code, 0, err)
  const read = (name: string): string => readFileSync(join(work, name), 'utf8')
  assert.equal(
    readdirSync(work)
      .toSorted()
      .filter((name) => name !== 'job.sh')
      .map((name) => `${name} ${read(name)}`),
    ['changed.txt new\n', 'kept.txt kept\n', 'result.txt 42\n', 'slurm-100000001.out done\n'],
  )
  assert.equal(openRecords(terminal).get(job)?.whole, true)
  assert.equal(table<{ atHome: string }>('handlings').get(job)?.atHome, 'copy')
  assert.equal([isMigrationDue(terminal), existsSync(join(root, 'backups'))], [false, false])
})

t(
  '[STATE-1] an account without state gets none, and migrated state is not read again',
  async (ctx) => {
    const home = ctx.tmp()
    await run(ctx, ['version'], { env: { HOME: home } })
    assert.equal(readdirSync(home), [])
    assert.equal(steps.at(-1)!.format, stateFormat)

    const state = openSample(ctx)
    await run(ctx, ['version'], { env: state.terminal.env })
    const path = withFormerRecord(state)
    await run(ctx, ['version'], { env: state.terminal.env })
    assert.match(readFileSync(path, 'utf8'), 'earlyCopies')
  },
)

t(
  '[STATE-3] the forms of earlier releases are converted, and the originals are kept',
  async (ctx) => {
    const state = openSample(ctx)
    const { home, root, terminal, table, backupOf } = state
    const record = withFormerRecord(state)
    const locks = [`batch/lock-${sha256Hex('files').slice(0, 16)}`, 'batch/helpers/a']
      .map((name) => join(root, name))
      .concat(join(home, '.cache/gridnode/locks/a'))
      .map((path) => put(path, '1'))
    const [former, current] = ['door.toml', 'remote.toml'].map((name) =>
      put(join(home, '.config/gridnode/sites/a.example', name), name),
    ) as [string, string]
    const { mtimeMs } = statSync(former)
    table('handlings').remove(job)
    table('handlings').put('other', { unchecked: 'old_daemon' })
    table('native').put('stays', {})
    table('native').put('leaves', {
      plan: { variables: { facts: {} }, cwd: '/w', env: { PATH: 'bin', SLURM_CONF: '/c', A: '' } },
    })
    table('native-snapshots').put('leaves', { record: { earlyCopies: {} } })

    await migrateUserState(terminal)
    assert.equal(openRecords(terminal).get(job)?.earlyNames, 'final')
    assert.equal(table('native-snapshots').get('leaves'), { record: { earlyNames: 'final' } })
    assert.equal(
      [...locks, former].filter((path) => existsSync(path)),
      [],
    )
    assert.equal([readFileSync(current, 'utf8'), statSync(current).mtimeMs], ['door.toml', mtimeMs])
    assert.equal(table('handlings').keys(), [job])
    assert.equal(table<{ ifInvalid: string }>('handlings').get(job)?.ifInvalid, 'fail')
    assert.equal(table('native-scheduler').get('last'), { SLURM_CONF: '/c', PATH: '/w/bin' })
    assert.match(backupOf(record), 'earlyCopies')
    assert.equal([backupOf(former), backupOf(current)], ['door.toml', 'remote.toml'])
    assert.equal(
      steps.flatMap((step) => step.changes(terminal)),
      [],
    )
  },
)

t("[STATE-2] [STATE-4] commands wait for an agent's merge and for each other", async (ctx) => {
  const state = openSample(ctx)
  const path = withFormerRecord(state)
  let release = await openRecords(state.terminal).lockFiles()
  let waits = 0
  const terminal = {
    ...state.terminal,
    async sleep() {
      // The agent finishes a task after both commands have read the record.
      if (++waits === 10) {
        writeFileSync(path, readFileSync(path, 'utf8').replace('"brought":[]', '"brought":[0]'))
        release!()
        release = undefined
      }
      await new Promise(setImmediate)
    },
  }
  await Promise.all([migrateUserState(terminal), migrateUserState(terminal)])
  const { earlyNames, brought } = openRecords(terminal).get(job)!
  assert.equal([release, earlyNames, brought], [undefined, 'final', [0]])
  assert.match(state.backupOf(path), /"brought":\[0\].*earlyCopies/)
  ;(await lock(join(state.root, 'migration'), terminal, 0))!()
})

t(
  '[STATE-2] a migration that fails changes no file without a backup, and is repeated',
  async (ctx) => {
    const state = openSample(ctx)
    const { root, terminal } = state
    const path = withFormerRecord(state)
    const obstacle = put(join(root, 'backups'), '')
    const { code, err } = await run(ctx, ['version'], { env: terminal.env })
    assert.equal([code, isMigrationDue(terminal)], [1, true])
    assert.match(err, `cannot convert ${root} for this version`)
    assert.match(readFileSync(path, 'utf8'), 'earlyCopies')
    rmSync(obstacle)
    await migrateUserState(terminal)
    assert.equal(openRecords(terminal).get(job)?.earlyNames, 'final')
  },
)
