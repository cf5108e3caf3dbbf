// Tests the timing of rentals on batch schedulers, and dedicated queues on fake commands.
// test/real/rentals/ tests reservations.

import { rentalTiming } from '../../../../node/scheduler/batch/rentals/timing.ts'
import type { Submission } from '../../../../node/scheduler/driver.ts'
import { parseReservations as parseGridEngine } from '../../../../node/scheduler/grid-engine/reservations.ts'
import { htcondorDriver } from '../../../../node/scheduler/htcondor/driver.ts'
import { lsfDialect } from '../../../../node/scheduler/lsf/driver.ts'
import { pbsDialect } from '../../../../node/scheduler/pbs/driver.ts'
import { torqueDialect } from '../../../../node/scheduler/pbs/torque.ts'
import {
  needsWholeNodes,
  parseReservations,
} from '../../../../node/scheduler/slurm/reservations.ts'
import { clock } from '../../../../node/system/clock.ts'
import type { FakeMachine } from '../../../fakes/batch-commands/machine.ts'
import { fakeRig } from '../../../fakes/batch-commands/rig.ts'
import { lsf } from '../../../fakes/lsf-commands/lsf.ts'
import { openPbs } from '../../../fakes/pbs-commands/openpbs.ts'
import { torque } from '../../../fakes/pbs-commands/torque.ts'
import { assert, eventually, suite } from '../../../harness.ts'

const t = suite('rentals on batch schedulers')
const never = new AbortController().signal

function rentalOf(directory: string, startsEpochMs: number): Submission {
  return {
    tag: 'ab'.repeat(8),
    jobName: 'rental',
    command: ['date', '+%s'],
    environment: {},
    tasks: [{ taskIndex: 0, directory }],
    resources: { coresPerTask: 1, memoryBytesPerTask: 0, walltimeSeconds: 600 },
    startsEpochMs,
  }
}

t(
  "[RENT-10] a rental's time limit covers the wait for its start, and fits the queue and the reservation",
  () => {
    const [startsEpochMs, walltimeSeconds] = [1_900_000_000_000, 600]
    for (const headroomSeconds of [0, 3, 299, 300, 303, 86_400]) {
      for (const leftMs of [-90_000, 0, 1, 2_500, 299_000, 304_000, 306_000, 86_400_000]) {
        const nowEpochMs = startsEpochMs - leftMs
        const timing = rentalTiming({ startsEpochMs, walltimeSeconds, headroomSeconds, nowEpochMs })
        const { beginsEpochMs = nowEpochMs, leadSeconds, endsEpochMs } = timing
        assert.ok(beginsEpochMs >= nowEpochMs)
        assert.ok(beginsEpochMs + leadSeconds * 1_000 >= startsEpochMs)
        assert.ok(leadSeconds >= Math.min(300, headroomSeconds, leftMs / 1_000))
        assert.ok(leadSeconds <= Math.min(305, headroomSeconds))
        assert.equal(endsEpochMs, startsEpochMs + 900_000)
      }
    }
  },
)

t('[RENT-7] unparsable output is not treated as an empty list of reservations', () => {
  assert.equal(parseReservations('No reservations in the system\n'), [])
  assert.equal(parseReservations('slurm_load_reservations error\n'), undefined)
  const text =
    'ReservationName=a PartitionName=(null) Comment=one\ntwo\nReservationName=b PartitionName=main\n'
  assert.equal(parseReservations(text), [
    { name: 'a', id: 'a' },
    { name: 'b', id: 'b', queue: 'main' },
  ])
  assert.equal(parseGridEngine('<qrstat>\n</qrstat>\n'), [])
  assert.equal(parseGridEngine('<qrstat>\n<ar_summary><id>1</id>'), undefined)
})

t(
  '[RENT-7] a Slurm reservation uses whole nodes unless the partition shares nodes by core (CR_CORE)',
  () => {
    const isWhole = (type: string, parameters: string, partition = ''): boolean => {
      const config = `SelectType              = select/${type}\nSelectTypeParameters    = ${parameters}\n`
      const listing = `PartitionName=main Default=YES ${partition}\nPartitionName=other Default=NO OverSubscribe=EXCLUSIVE\n`
      return needsWholeNodes({ config, listing }, undefined)
    }
    assert.equal(isWhole('cons_tres', 'CR_CORE', 'OverSubscribe=NO Exclusive=NO'), false)
    assert.equal(isWhole('cons_res', 'CR_CORE_MEMORY'), true)
    assert.equal(isWhole('cons_tres', 'CR_CORE_MEMORY', 'SelectTypeParameters=CR_CORE'), false)
    assert.equal(isWhole('cons_tres', 'CR_CORE', 'OverSubscribe=EXCLUSIVE'), true)
    assert.equal(isWhole('linear', 'NONE'), true)
  },
)

const schedulers = [
  [
    'PBS',
    pbsDialect,
    (machine: FakeMachine) => openPbs(machine, { history: true, operator: false }),
    '-a 203001181755.30',
  ],
  [
    'Torque',
    torqueDialect,
    (machine: FakeMachine) => torque(machine, { operator: false }),
    '-a 203001181755.30',
  ],
  ['LSF', lsfDialect, lsf, '-b 2030:01:18:17:56'],
] as const

for (const [name, schedulerDialect, dialect, begin] of schedulers) {
  t(`[RENT-7] ${name} accepts a rental only in a dedicated queue`, async (ctx) => {
    const rig = await fakeRig(ctx, { dialect, schedulerDialect, query: '' })
    const driver = await rig.open()
    ctx.after(() => driver.stop())
    assert.equal(driver.abilities.reservations, false)
    const rental = rentalOf(rig.taskDirectory(), clock.now() + 2_000)
    assert.match(
      assert.refused(await driver.submit(rental, never), 'refused').words,
      /require a queue/,
    )
    const queue = rig.machine.queues[0]!.name
    assert.accepted(await driver.submit({ ...rental, queue, dedicatedQueue: true }, never))
    await eventually(async () => (await driver.query(never))[0]?.status.kind === 'ended')
    assert.ok(Number(rig.output(rental, 0).stdout) * 1_000 >= rental.startsEpochMs!)

    const deferred = { ...rental, beginsEpochMs: Date.UTC(2030, 0, 18, 17, 55, 30) }
    const { argv } = schedulerDialect(rig.config).submit(deferred, { text: '', path: '/script' })
    assert.ok(argv.join(' ').includes(begin), argv.join(' '))
  })
}

t('[RENT-7] HTCondor refuses rentals', async (ctx) => {
  const directory = ctx.tmp()
  const driver = htcondorDriver({ stateDirectory: directory, binDirectory: directory })
  await driver.start()
  ctx.after(() => driver.stop())
  const rental = {
    ...rentalOf(directory, clock.now()),
    queue: 'rent',
    dedicatedQueue: true,
  } as const
  assert.match(
    assert.refused(await driver.submit(rental, never), 'refused').words,
    /not supported on HTCondor/,
  )
})
