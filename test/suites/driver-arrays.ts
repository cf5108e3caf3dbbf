// Part of the common driver suite: arrays whose short tasks may share scheduler jobs. Each task
// runs once, in whichever job, and a command for one task affects no other.

import type { Driver, Submission } from '../../node/scheduler/driver.ts'
import { clock } from '../../node/system/clock.ts'
import { assert } from '../harness.ts'
import { allEnded, make, never, settled, statuses, type DriverRig } from './driver-rig.ts'

type Register = (what: string, body: (rig: DriverRig, driver: Driver) => Promise<void>) => void

export function arrayTests(test: Register): void {
  test('runs each of many short tasks exactly once', async (rig, driver) => {
    if (driver.kind === 'fake') return
    const taskIndexes = Array.from({ length: 40 }, (_, at) => at + 7)
    const submission = make(rig, 'echo $GRIDNODE_TASK_ID; exit $((GRIDNODE_TASK_ID % 5))', {
      taskIndexes,
    })
    assert.accepted(await driver.submit(submission, never))
    const ended = await allEnded(rig, driver, submission)
    assert.equal(
      ended.map(({ how, exitCode }) => [how, exitCode]),
      taskIndexes.map((index) => ['exited', index % 5]),
    )
    for (const index of taskIndexes) {
      assert.equal(rig.output(submission, index).stdout, `${index}\n`)
    }
  })

  test("a task does not inherit the previous task's directory as OLDPWD", async (rig, driver) => {
    if (driver.kind === 'fake') return
    const taskIndexes = [0, 1, 2]
    const submission = make(rig, 'echo "$PWD"; echo "$OLDPWD"', {
      taskIndexes,
      cores: rig.coresTotal,
    })
    assert.accepted(await driver.submit(submission, never))
    await allEnded(rig, driver, submission)
    const seen = taskIndexes.map((index) => rig.output(submission, index).stdout.split('\n'))
    const directories = seen.map(([own]) => own)
    assert.equal(
      seen.filter(([own, old]) => old !== own && directories.includes(old)),
      [],
    )
  })

  test('a task cancelled before its start never starts, even after the driver deletes its record', async (rig, driver) => {
    if (driver.kind !== 'embedded') return
    const [before, after] = [Array.from({ length: 8 }, (_, index) => index), [0, 1, 2, 3, 4, 5]]
    const neverBegan: [Submission, number][] = []
    for (let round = 0; round < 24; round++) {
      const busy = make(rig, 'echo begun', { taskIndexes: before })
      const next = make(rig, 'echo begun', { taskIndexes: after })
      for (const one of [busy, next]) assert.accepted(await driver.submit(one, never))
      // Supervisors continue with the next tasks while those are being cancelled.
      await clock.sleep(5 + (round % 12))
      await driver.cancel(next.tag, 'all', never)
      const seen = await statuses(driver, next)
      await driver.forget(next.tag)
      for (const task of after) {
        const status = seen[task]
        if (status?.kind === 'ended' && status.exitCode === -1) neverBegan.push([next, task])
      }
      await allEnded(rig, driver, busy)
    }
    assert.equal(
      neverBegan.filter(([one, task]) => rig.output(one, task).stdout !== ''),
      [],
    )
  })

  test('applies a control command only to the specified array task, whichever batch job runs that task', async (rig, driver) => {
    if (driver.kind === 'fake') return
    const script = '[ $GRIDNODE_TASK_ID -ge 5 ] || exit 0; echo begun; exec sleep 8000'
    const taskIndexes = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
    const cores = Math.floor(rig.coresTotal / 2)
    const submission = make(rig, script, { taskIndexes, cores })
    const { tag } = submission
    assert.accepted(await driver.submit(submission, never))
    const running = async (at: Driver): Promise<number[]> =>
      (await statuses(at, submission)).flatMap((status, index) =>
        status?.kind === 'running' ? [index] : [],
      )
    /** Returns two tasks that have started their long-running part. */
    const two = (at: Driver): Promise<[number, number]> =>
      settled(rig, async () => {
        const [first, second, ...more] = (await running(at)).filter(
          (index) => rig.output(submission, index).stdout === 'begun\n',
        )
        return first !== undefined && second !== undefined && more.length === 0
          ? [first, second]
          : undefined
      })
    const endOf = (at: Driver, index: number): Promise<unknown> =>
      settled(rig, async () => {
        const status = (await statuses(at, submission))[index]
        return status?.kind === 'ended' ? [status.how, status.exitCode > 128] : undefined
      })
    const [first, second] = await two(driver)
    await driver.cancel(tag, [first], never)
    assert.equal(await endOf(driver, first), ['cancelled', true])
    assert.ok((await running(driver)).includes(second), 'the other task keeps running')
    await driver.stop()

    const again = await rig.open()
    const pair = await two(again)
    assert.ok(pair.includes(second), 'the task keeps running after the restart')
    if (again.abilities.signal) {
      assert.accepted(await again.control(tag, [second], { kind: 'signal', name: 'KILL' }, never))
      assert.equal(await endOf(again, second), ['exited', true])
      const other = pair.find((index) => index !== second)!
      assert.ok((await running(again)).includes(other), 'the other task keeps running')
    }
    // No other task can start while two are running, so one of the pending tasks never will.
    await two(again)
    const seen = await statuses(again, submission)
    const waiting = seen.findLastIndex((status) => status?.kind === 'queued')
    if (waiting >= 0) {
      const hold = { kind: 'hold' } as const
      if (!rig.holdsOnlyWhole) assert.accepted(await again.control(tag, [waiting], hold, never))
      await again.cancel(tag, [waiting], never)
      assert.equal(await endOf(again, waiting), ['cancelled', false])
    }
    await again.cancel(tag, 'all', never)
    const ended = await allEnded(rig, again, submission)
    for (const index of taskIndexes) {
      const { stdout } = rig.output(submission, index)
      assert.ok(stdout === '' || stdout === 'begun\n', `task ${index} ran at most once: ${stdout}`)
      if (ended[index]!.exitCode === -1) assert.equal(stdout, '', `task ${index} never ran`)
    }
    if (waiting >= 0) assert.equal(rig.output(submission, waiting).stdout, '')
    await again.stop()
  })
}
