// Runs the common driver suite for HTCondor, with fake commands.

import { htcondorDialect, submitFile } from '../../../../node/scheduler/htcondor/driver.ts'
import { fakeRig } from '../../../fakes/batch-commands/rig.ts'
import { condor } from '../../../fakes/condor-commands/condor.ts'
import { assert, suite } from '../../../harness.ts'
import { overlappingSuite } from '../../../overlap.ts'
import { pointedAt } from '../../../real/pointed.ts'
import { driverSuite } from '../../../suites/driver.ts'

driverSuite(
  overlappingSuite('driver: htcondor', 3),
  (ctx) =>
    fakeRig(ctx, {
      dialect: condor,
      schedulerDialect: htcondorDialect,
      query: 'condor_q',
      machine: { nodes: [{ name: 'n1', cores: 4, memoryBytes: 4 * 2 ** 30 }] },
    }),
  { outages: true },
)

const t = suite('HTCondor driver')

t(
  "license counts come from the negotiator's limits, and a license without a limit is reported",
  async (ctx) => {
    const rig = await fakeRig(ctx, {
      dialect: condor,
      query: 'condor_q',
      schedulerDialect: (config) =>
        htcondorDialect({ ...config, licences: ['matlab', 'nosuch', 'ansys'] }),
    })
    const driver = await rig.open()
    ctx.after(() => driver.stop())
    const { licences, reasons } = await driver.capacity(new AbortController().signal)
    assert.equal(
      licences?.map(({ name, count }) => `${name}:${count}`),
      ['matlab:10', 'nosuch:0', 'ansys:3'],
    )
    assert.equal(reasons, [
      'the HTCondor negotiator does not define NOSUCH_LIMIT; these licenses are counted as 0',
    ])
  },
)

t("the job description in condor_q shows the job's owner", () => {
  const text = submitFile(
    {
      tag: '00000000000000aa',
      jobName: 'a $(x) "b"',
      command: ['true'],
      environment: {},
      tasks: [],
      owner: { user: 'ada', home: 'a.example' },
      resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 60 },
    },
    { path: '/j', text: '' },
    {} as never,
  )
  assert.match(text, /^description = gridnode 00000000000000aa ada@a\.example a __x_ _b_$/m)
})

t(
  'a job under another account gets HOME, USER, LOGNAME and SHELL even if the daemon lacks them',
  () => {
    const account = { name: 'ada', uid: 7, gid: 7, groups: [7], home: '/home/ada' }
    const text = submitFile(
      {
        tag: '00000000000000aa',
        jobName: 'a',
        command: ['true'],
        environment: {},
        tasks: [],
        account,
        resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 60 },
      },
      { path: '/j', text: '' },
      {} as never,
    )
    const names = /^getenv = (.*)$/m.exec(text)?.[1]?.split(',') ?? []
    assert.equal(
      ['HOME', 'USER', 'LOGNAME', 'SHELL'].filter((name) => !names.includes(name)),
      [],
    )
    assert.equal(new Set(names).size, names.length)
  },
)

pointedAt('GRIDNODE_TEST_HTCONDOR', htcondorDialect)
