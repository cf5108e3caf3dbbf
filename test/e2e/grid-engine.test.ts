// Tests a federation whose second site submits its jobs to a real Grid Engine. A job runs there and
// returns its results, jobs are held and cancelled there, and the daemon restarts while Grid Engine
// keeps running.

import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { OfferRow } from '../../protocol/api/jobs.ts'
import type { SiteName } from '../../protocol/base/ids.ts'
import { assert, eventually, suite } from '../harness.ts'
import { freePort } from '../real/free-ports.ts'
import {
  gridEngineMissing,
  startGridEngine,
  type GridEngineCluster,
} from '../real/grid-engine-cluster.ts'
import { gridnodeAs } from './command.ts'
import {
  verifyLedgers,
  ended,
  waitForLinks,
  jobOf,
  openFederation,
  untilJob,
  type Federation,
} from './federation.ts'
import { cancel, logOf, resultBytes, submit } from './jobs.ts'
import { serverScript, startForward } from './remote/forwarding.ts'
import { checkCopies, checkHalfClose } from './remote/transparency.ts'

const t = suite('a site with Grid Engine')
let federation: Federation
let cluster: GridEngineCluster
let folder = ''

t.before(async (ctx) => {
  const missing = gridEngineMissing()
  if (missing.length > 0) ctx.skip(`needs ${missing.join(', ')}: apt install gridengine-exec …`)
  if (process.getuid?.() !== 0) ctx.skip('Grid Engine starts jobs only as root')
  cluster = await startGridEngine(ctx.tmp())
  ctx.after(() => cluster.stop())
  folder = ctx.tmp()
  const {
    SGE_ROOT: root,
    SGE_CELL: cell,
    SGE_QMASTER_PORT: qmasterPort,
    SGE_EXECD_PORT: execdPort,
  } = cluster.env
  const { parallelEnvironment } = cluster.config
  federation = await openFederation(ctx, {
    sites: [
      { name: 'a.example', cores: 1 },
      {
        name: 'g.example',
        scheduler: 'grid-engine',
        set: {
          'scheduler.bin': JSON.stringify(cluster.programs),
          'scheduler.root': JSON.stringify(root),
          'scheduler.cell': JSON.stringify(cell),
          'scheduler.qmaster_port': String(qmasterPort),
          'scheduler.execd_port': String(execdPort),
          'scheduler.parallel_environment': JSON.stringify(parallelEnvironment),
        },
      },
    ],
    set: { 'market.lease': '"2m"' },
  })
})

const home = () => federation.site('a.example')
const host = () => federation.site('g.example')
const there = { options: { sites: ['g.example'] as SiteName[] } }

t('an array runs on Grid Engine, returns its results, and is paid and verified', async () => {
  mkdirSync(join(folder, 'texts'))
  for (const task of [1, 2, 3, 4, 5, 6]) {
    writeFileSync(join(folder, 'texts', String(task)), 'word '.repeat(task))
  }
  const job = await submit(home(), {
    tasks: '1-6',
    inputs: [{ path: join(folder, 'texts'), name: 'texts' }],
    outputs: ['count'],
    script: `#!/bin/sh
wc -w <texts/$GRIDNODE_TASK_ID >count
echo "$JOB_ID" ; echo "in Grid Engine as $JOB_NAME" >&2
test -n "$JOB_ID"
sleep 1
`,
    ...there,
  })
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.tasks.done, detail.sites], ['done', 6, ['g.example']])
  for (let task = 1; task <= 6; task++) {
    assert.equal(String(await resultBytes(home(), job, `${task}/count`)).trim(), String(task))
    assert.match(await logOf(home(), job, { task }), /^\d+\n$/)
  }
  await verifyLedgers(federation)
  assert.ok(BigInt((await jobOf(home(), job)).spent) >= 5_000_000n, 'a second of each task is paid')
})

t('the exit code of a task that fails on Grid Engine is reported to the home', async () => {
  const job = await submit(home(), { script: '#!/bin/sh\nexit 99\n', ...there })
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.taskRows[0]?.exitCode], ['failed', 99])
})

t('a cancelled job is removed from Grid Engine', async () => {
  const job = await submit(home(), {
    tasks: '0-5',
    script: '#!/bin/sh\nwhile :; do sleep 1; done\n',
    ...there,
  })
  await untilJob(home(), job, ({ tasks }) => tasks.running === 4)
  const offers = await host().client.get<OfferRow[]>('/v1/offers')
  assert.equal(offers.find(({ own }) => own)?.scheduler, 'grid-engine')
  await cancel(home(), job)
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.tasks.cancelled], ['cancelled', 6])
  await eventually(async () => (await cluster.command(['qstat', '-u', '*'])).trim() === '')
})

t(
  'exec and shell run inside a Grid Engine job, and their processes end when the job is cancelled',
  async (ctx) => {
    const script = join(folder, 'wait.sh')
    writeFileSync(script, serverScript)
    const port = String(await freePort())
    const ada = { user: 'ada', folder }
    const terms = ['--budget', '9000', '--walltime', '30m', '--sites', 'g.example']
    const handed = await gridnodeAs(home(), ['submit', '--quiet', ...terms, script, port], ada)
    assert.equal([handed.code, handed.err], [0, ''])
    const job = handed.out.trim()
    await untilJob(home(), job, ({ tasks }) => tasks.running === 1)
    const inside = await gridnodeAs(
      home(),
      ['exec', job, '--', 'sh', '-c', 'echo "$JOB_NAME $GRIDNODE_JOB_ID"; exit 7'],
      ada,
    )
    assert.equal([inside.code, inside.err], [7, ''])
    assert.match(inside.out, new RegExp(`^gn-[0-9a-f]{16} ${job}`))
    const shell = await gridnodeAs(home(), ['shell', job], { ...ada, input: 'tty; exit 3\n' })
    assert.match(shell.out, '/dev/pts/')
    assert.equal(shell.code, 3)
    const env = {
      GRIDNODE_DIR: home().directory,
      GRIDNODE_USER: 'ada',
      GRIDNODE_USER_KEY: join(folder, 'ada'),
    }
    await checkHalfClose(await startForward(ctx, home().program, [job, port], env).port())
    await checkCopies(ctx, job, env)
    // The value is unique to this test run.
    const nap = `sleep 4${process.pid}`
    const stays = gridnodeAs(home(), ['exec', job, '--', 'setsid', '-w', ...nap.split(' ')], ada)
    const isThere = (): boolean => spawnSync('pgrep', ['-fx', nap]).status === 0
    await eventually(isThere)
    assert.equal((await gridnodeAs(home(), ['cancel', job], ada)).code, 0)
    assert.notEqual((await stays).code, 0)
    await eventually(() => !isThere())
  },
)

t('Grid Engine tasks continue while the daemon is down, and run once', async () => {
  const [side, over, gate] = ['side', 'over', 'gate'].map((name) => join(folder, name)) as [
    string,
    string,
    string,
  ]
  const script = `#!/bin/sh
echo "$GRIDNODE_TASK_ID" >>${side}
until [ -e ${gate} ]; do sleep 0.1; done
echo >>${over}
`
  const job = await submit(home(), { tasks: '0-7', script, ...there })
  await untilJob(home(), job, ({ tasks }) => tasks.running > 0)
  await host().kill()
  writeFileSync(gate, '')
  await eventually(() => readFileSync(over, 'utf8').length > 0)
  await host().start()
  await waitForLinks(federation)
  const detail = await ended(home(), job)
  assert.equal([detail.state, detail.tasks.done], ['done', 8])
  const ran = readFileSync(side, 'utf8').trim().split('\n').toSorted()
  assert.equal(ran, ['0', '1', '2', '3', '4', '5', '6', '7'])
})
