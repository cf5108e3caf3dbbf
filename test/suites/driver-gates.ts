// The part of the common driver suite for copies, which wait at a gate [COPY-2].

import type { Driver, Submission } from '../../node/scheduler/driver.ts'
import { clock } from '../../node/system/clock.ts'
import { assert } from '../harness.ts'
import { all, allEnded, make, never, statuses, type DriverRig } from './driver-rig.ts'

type Test = (what: string, body: (rig: DriverRig, driver: Driver) => Promise<void>) => void

export function gateTests(add: Test): void {
  const test: Test = (what, body) =>
    add(what, async (rig, driver) => (driver.openGate ? await body(rig, driver) : undefined))

  test('a copy waits at its gate across a restart, and is metered from the opening', async (rig, driver) => {
    const copy = await submitCopy(rig, driver, 600)
    await atGate(rig, driver, copy)
    await driver.stop()
    const again = await rig.open()
    try {
      assert.equal(await statuses(again, copy), [{ kind: 'queued', isAtGate: true }])
      assert.equal(rig.output(copy, 0).stdout, '')
      const openedEpochMs = clock.now()
      for (const _ of [1, 2]) await again.openGate!(copy.tag, never)
      const [ended] = await allEnded(rig, again, copy)
      assert.equal(
        [ended!.how, ended!.exitCode, rig.output(copy, 0).stdout],
        ['exited', 0, 'ran\n'],
      )
      // File times lag by up to a kernel tick.
      assert.ok(ended!.startedEpochMs >= openedEpochMs - 50)
    } finally {
      await again.stop()
    }
  })

  test('a gate can be opened before the copy has cores', async (rig, driver) => {
    const copy = await submitCopy(rig, driver, 600)
    await driver.openGate!(copy.tag, never)
    await allEnded(rig, driver, copy)
    assert.equal(rig.output(copy, 0).stdout, 'ran\n')
  })

  test('a copy that is cancelled at its gate has never started', async (rig, driver) => {
    const copy = await submitCopy(rig, driver, 600)
    await atGate(rig, driver, copy)
    await driver.cancel(copy.tag, 'all', never)
    await driver.openGate!(copy.tag, never)
    assert.equal(await unstartedEnd(rig, driver, copy), 'cancelled')
  })

  test('a copy whose gate stays closed gives up permanently', async (rig, driver) => {
    const copy = await submitCopy(rig, driver, 1)
    assert.equal(await unstartedEnd(rig, driver, copy), 'stopped')
    await driver.stop()
    const again = await rig.open()
    try {
      await again.openGate!(copy.tag, never)
      assert.equal(await unstartedEnd(rig, again, copy), 'stopped')
    } finally {
      await again.stop()
    }
  })
}

async function submitCopy(rig: DriverRig, driver: Driver, gateSeconds: number) {
  const copy = { ...make(rig, 'echo ran', { walltimeSeconds: 600 }), gateSeconds }
  assert.accepted(await driver.submit(copy, never))
  return copy
}

function atGate(rig: DriverRig, driver: Driver, copy: Submission): Promise<void> {
  return all(rig, driver, copy, (status) => status.kind === 'queued' && status.isAtGate === true)
}

async function unstartedEnd(rig: DriverRig, driver: Driver, copy: Submission): Promise<string> {
  const [ended] = await allEnded(rig, driver, copy)
  const { how, exitCode, startedEpochMs, endedEpochMs, isSetupFailure, coreMs = 0 } = ended!
  assert.equal([exitCode, endedEpochMs - startedEpochMs, coreMs], [-1, 0, 0])
  assert.equal([isSetupFailure, rig.output(copy, 0).stdout], [undefined, ''])
  return how
}
