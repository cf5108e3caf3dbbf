// Tests the configuration of routes, and the submissions that they cause, with fake commands.

import { parseConfig } from '../../../../node/config/config.ts'
import { configText } from '../../../../node/config/text.ts'
import type { BatchConfig } from '../../../../node/scheduler/batch/driver.ts'
import type { Route } from '../../../../node/scheduler/capacity.ts'
import type { Submission } from '../../../../node/scheduler/driver.ts'
import { gridEngineDialect } from '../../../../node/scheduler/grid-engine/driver.ts'
import { submitFile } from '../../../../node/scheduler/htcondor/driver.ts'
import { lsfDialect, lsfDriver } from '../../../../node/scheduler/lsf/driver.ts'
import { pbsDialect, pbsDriver } from '../../../../node/scheduler/pbs/driver.ts'
import { torqueDialect, torqueDriver } from '../../../../node/scheduler/pbs/torque.ts'
import type { SchedulerKind } from '../../../../protocol/rules/jobs/platform/scheduler-traits.ts'
import type { FakeMachine } from '../../../fakes/batch-commands/machine.ts'
import { fakeRig } from '../../../fakes/batch-commands/rig.ts'
import { lsf } from '../../../fakes/lsf-commands/lsf.ts'
import { openPbs } from '../../../fakes/pbs-commands/openpbs.ts'
import { torque } from '../../../fakes/pbs-commands/torque.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('routes of batch drivers')
const never = new AbortController().signal
const machine = { cores: 4, memoryBytes: 2 ** 32 }

function textWith(scheduler: SchedulerKind, routes: string): string {
  const set = { 'scheduler.routes': routes }
  return configText({ site: 'b.example', listen: [], scheduler, set }, machine)
}

function routesOf(kind: SchedulerKind, routes: string): readonly Route[] {
  const { scheduler } = parseConfig(textWith(kind, routes), 'gridnode.toml', machine)
  return (('driver' in scheduler ? scheduler.driver : scheduler) as BatchConfig).routes!
}

const submissionOf = (walltimeSeconds: number, coresPerTask = 1) => ({
  tag: '0'.repeat(16),
  jobName: 'a',
  tasks: [{ taskIndex: 0, directory: '/a' }],
  command: ['true'],
  environment: {},
  resources: { coresPerTask, memoryBytesPerTask: 2 ** 20, walltimeSeconds },
})

const kinds = [
  [
    'pbs',
    (one: FakeMachine) => openPbs(one, { history: false, operator: false }),
    pbsDialect,
    pbsDriver,
    /:fast .* -A big/,
  ],
  [
    'torque',
    (one: FakeMachine) => torque(one, { operator: false }),
    torqueDialect,
    torqueDriver,
    /:fast .* -A big/,
  ],
  ['lsf', lsf, lsfDialect, lsfDriver, /select\[\(fast\)\] .* -P big/],
] as const

for (const [kind, dialect, schedulerDialect, driverOf, options] of kinds) {
  t(`[SELECT-1] [SELECT-2] ${kind}: a task takes the first route that allows it`, async (ctx) => {
    const queues = [
      { name: 'short', walltimeSecondsMax: 3_600 },
      { name: 'long', walltimeSecondsMax: 86_400 },
    ]
    const nodes = [{ name: 'n1', ...machine }]
    const rig = await fakeRig(ctx, {
      dialect,
      schedulerDialect,
      query: '',
      machine: { nodes, queues },
    })
    const routes = routesOf(
      kind,
      '[{ cores_min = 4, queue = "long", omit_queue = true, memory = "none" }, { queue = "short" }, ' +
        '{ queue = "long", account = "big", constraint = "fast", arguments = ["-z"] }]',
    )
    const open = async (more = {}) => {
      const driver = driverOf({ ...rig.config, stateDirectory: ctx.tmp(), routes, ...more })
      await driver.start()
      ctx.after(() => driver.stop())
      return driver
    }
    const driver = await open()
    const commandOf = async (submission: Submission) =>
      (await driver.submitCommand(submission, never))!.join(' ')
    assert.match(await commandOf(submissionOf(60)), /mem=1.* -q short/)
    const long = await commandOf(submissionOf(7_200))
    for (const part of [/ -q long/, / -z/, options]) assert.match(long, part)
    assert.ok(!/ -q |mem=/.test(await commandOf(submissionOf(60, 4))))
    assert.equal(await driver.submit(submissionOf(90_000), never), {
      ok: false,
      refusal: {
        reason: 'tooLarge',
        words:
          'a task requests 1d1h, but queue short allows at most 1h; ' +
          'a task requests 1d1h, but queue long allows at most 1d',
      },
    })

    driver.trackQueues!(['long'])
    assert.equal((await driver.capacity(never)).coresTotal, 4, 'shared nodes are counted once')
    assert.match(await commandOf({ ...submissionOf(60), queue: 'long' }), options)

    const { routes: used, reasons } = await (await open({ queue: 'short' })).capacity(never)
    assert.equal(
      used!.map(({ route }) => route!.position),
      [1],
    )
    assert.match(
      reasons![0]!,
      /^route 1 is not used, because \[scheduler\] restricts the site to short/,
    )

    const unrouted = await open({ queue: 'short', routes: routes.slice(2) })
    assert.match((await unrouted.submitCommand(submissionOf(60), never))!.join(' '), / -q short/)
    assert.match((await unrouted.capacity(never)).reasons![0]!, /^route 3 is not used/)
  })
}

t('Grid Engine and HTCondor receive the constraint of a route', () => {
  const [route] = routesOf('htcondor', '[{ constraint = "arch=lx-amd64" }]')
  const [request, script] = [
    { ...submissionOf(60), route: route! },
    { text: '', path: '/s' },
  ]
  const config = { stateDirectory: '/' }
  assert.match(
    gridEngineDialect(config).submit(request, script).argv.join(' '),
    /-l arch=lx-amd64,h_rt/,
  )
  assert.match(submitFile(request, script, config), /^requirements = \(.*\) && \(arch=lx-amd64\)$/m)
})

t('a route with an invalid or unsupported option is an error that names it', () => {
  const cases = [
    [
      'slurm',
      '[{ queue = "a" }, { partition = "b" }]',
      /routes\.2\.partition: unknown key; expected .* queue/,
    ],
    ['slurm', '[{ walltime_max = 5 }]', /routes\.1\.walltime_max: expected a duration/],
    ['slurm', '[{ cores_min = 5, cores_max = 4 }]', /routes\.1: a minimum exceeds its maximum/],
    ['slurm', '[{ arguments = ["-pgpu"] }]', /select the partition with queue/],
    ['slurm', '"long"', /expected a list of tables/],
    ['pbs', '[{ qos = "long" }]', /pbs has no QOS/],
    ['lsf', '[{ memory = "core" }]', /memory = "core" requires slurm/],
    ['htcondor', '[{ queue = "a" }]', /htcondor has no queues/],
  ] as const
  for (const [kind, routes, message] of cases) assert.throws(() => routesOf(kind, routes), message)
})

t('init writes each route on a line of its own', () => {
  const text = textWith('slurm', '[{ queue = "a" }, { queue = "b", qos = "c" }]')
  assert.ok(text.includes('routes = [\n  { queue = "a" },\n  { queue = "b", qos = "c" },\n]\n'))
})
