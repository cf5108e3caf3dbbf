// The common driver suite: the behavior required of every scheduler driver. It runs on the fake
// scheduler, the embedded executor and a real Slurm. A rig opens one of them, and observes it from
// outside.

import { chmodSync, statSync } from 'node:fs'
import type { Driver } from '../../node/scheduler/driver.ts'
import { run } from '../../node/scheduler/processes/exec.ts'
import { assert, suite, type Context, type Suite } from '../harness.ts'
import { arrayTests } from './driver-arrays.ts'
import { gateTests } from './driver-gates.ts'
import { graceTests } from './driver-grace.ts'
import {
  all,
  allEnded,
  endedAtWalltime,
  letGo,
  make,
  makeTag,
  mine,
  never,
  settled,
  statuses,
  untilLetGo,
  type DriverRig,
} from './driver-rig.ts'

/**
 * Adds the tests to a suite, or to a new one of that name. `prepare` is called for each test, and skips
 * it if the scheduler is unavailable. `except` matches the tests that do not apply to the driver.
 */
export function driverSuite(
  target: string | Suite,
  prepare: (ctx: Context) => Promise<DriverRig>,
  { outages, except }: { readonly outages: boolean; readonly except?: RegExp },
): Suite {
  const t = typeof target === 'string' ? suite(target) : target
  const test = (what: string, body: (rig: DriverRig, driver: Driver) => Promise<void>): void => {
    if (except?.test(what)) return
    t(what, async (ctx) => {
      const rig = await prepare(ctx)
      const driver = await rig.open()
      ctx.after(() => driver.stop())
      await body(rig, driver)
    })
  }

  test('runs a task and reports its outcome', async (rig, driver) => {
    const submission = make(rig, 'echo to the output; echo to the error >&2; exit 0')
    const { localId } = assert.accepted(await driver.submit(submission, never))
    assert.ok(localId.length > 0)
    const [ended] = await allEnded(rig, driver, submission)
    assert.equal([ended?.how, ended?.exitCode], ['exited', 0])
    assert.ok(ended)
    assert.ok(ended.startedEpochMs <= ended.endedEpochMs)
    assert.equal(rig.output(submission, 0), {
      stdout: 'to the output\n',
      stderr: 'to the error\n',
    })
  })

  test('a task that makes its directory inaccessible does not affect other tasks', async (rig, driver) => {
    if (driver.kind === 'fake') return
    const closed = make(rig, 'echo closed; chmod 0 .; exit 3')
    const { directory } = closed.tasks[0]!
    assert.accepted(await driver.submit(closed, never))
    try {
      await settled(rig, async () => (statSync(directory).mode & 0o777) === 0)
      const other = make(rig, 'exit 4')
      assert.accepted(await driver.submit(other, never))
      assert.equal((await allEnded(rig, driver, other))[0]?.exitCode, 4)
    } finally {
      chmodSync(directory, 0o755)
    }
  })

  test('reports the CPU time of a task', async (rig, driver) => {
    if (!driver.abilities.accounting || driver.kind === 'fake') return
    // Runs until the kernel has counted 300 ms of CPU time, in hundredths of a second.
    const script =
      'until [ "$(cut -d " " -f 14 /proc/$$/stat)" -ge 30 ]; do ' +
      'i=0; while [ $i -lt 20000 ]; do i=$((i + 1)); done; done'
    const submission = make(rig, script)
    assert.accepted(await driver.submit(submission, never))
    const [ended] = await allEnded(rig, driver, submission)
    assert.equal(ended?.exitCode, 0)
    assert.ok((ended?.cpuMs ?? 0) >= 290, `${ended?.cpuMs} ms`)
  })

  test('measures a running task, and keeps its peak memory', async (rig, driver) => {
    if (driver.kind === 'fake') return
    // The shell holds a string of 8 MiB, and uses 50 ms of CPU time.
    const script =
      'held=x; for i in $(seq 23); do held=$held$held; done; ' +
      'until [ "$(cut -d " " -f 14 /proc/$$/stat)" -ge 5 ]; do : "${#held}"; done; '
    const resources = { memoryBytesPerTask: 128 * 2 ** 20 }
    const made = make(rig, script + untilLetGo(driver))
    const submission = { ...made, resources: { ...made.resources, ...resources } }
    assert.accepted(await driver.submit(submission, never))
    await settled(rig, async () => {
      const live = await driver.metrics?.(submission.tag, 0, never)
      if (!live) await driver.query(never)
      return (live?.cpuMs ?? 0) >= 50 && (live?.memoryBytes ?? 0) >= 2 ** 23
    })
    letGo(submission)
    const [ended] = await allEnded(rig, driver, submission)
    assert.ok((ended?.memoryBytesPeak ?? 0) >= 2 ** 23, JSON.stringify(ended))
    assert.equal(ended?.partial, undefined)
    assert.equal(await driver.metrics?.(submission.tag, 0, never), undefined)
  })

  test('preserves a nonzero exit code', async (rig, driver) => {
    const submission = make(rig, 'echo no; exit 7')
    assert.accepted(await driver.submit(submission, never))
    const [ended] = await allEnded(rig, driver, submission)
    assert.equal([ended?.how, ended?.exitCode], ['exited', 7])
  })

  test('gives each task its environment, directory and index', async (rig, driver) => {
    const script = 'echo $GRIDNODE_TRANCHE $GRIDNODE_TASK_ID "$COLOUR"'
    const submission = {
      ...make(rig, script, { taskIndexes: [3, 4, 17] }),
      environment: { COLOUR: 'deep  "blue" $HOME \'' },
    }
    const plain = { ...submission, environment: { COLOUR: 'blue' } }
    assert.accepted(await driver.submit(driver.kind === 'fake' ? plain : submission, never))
    await allEnded(rig, driver, submission)
    for (const taskIndex of [3, 4, 17]) {
      const colour = driver.kind === 'fake' ? 'blue' : submission.environment.COLOUR
      const { stdout } = rig.output(submission, taskIndex)
      assert.equal(stdout, `${submission.tag} ${taskIndex} ${colour}\n`)
    }
  })

  test('runs an array in which some tasks fail', async (rig, driver) => {
    const indexes = [0, 1, 2, 3, 4, 5]
    const submission = make(rig, 'exit $GRIDNODE_TASK_ID', { taskIndexes: indexes })
    const fake = { ...submission, command: ['sh', '-c', 'exit 5'] }
    assert.accepted(await driver.submit(driver.kind === 'fake' ? fake : submission, never))
    const ended = await allEnded(rig, driver, submission)
    const expected = indexes.map((index) => (driver.kind === 'fake' ? 5 : index))
    assert.equal(
      ended.map((task) => task.exitCode),
      expected,
    )
    assert.equal(new Set(ended.map((task) => task.how)), new Set(['exited']))
  })

  test('terminates a task at its walltime', async (rig, driver) => {
    const begun = 'echo begun; sleep 8000'
    const {
      submission,
      ended: [ended],
    } = await endedAtWalltime(
      rig,
      driver,
      (walltimeSeconds) => make(rig, begun, { walltimeSeconds }),
      (one) => rig.output(one, 0).stdout !== '',
    )
    assert.ok(ended)
    assert.equal(ended.how, 'walltime')
    assert.ok(ended.exitCode > 128)
    const { walltimeSeconds } = submission.resources
    assert.ok(ended.endedEpochMs - ended.startedEpochMs >= walltimeSeconds * 1_000)
    assert.equal(rig.output(submission, 0).stdout, 'begun\n')
  })

  test('cancels a running task without affecting another task', async (rig, driver) => {
    const submission = make(rig, 'sleep 8000', { taskIndexes: [1, 2] })
    assert.accepted(await driver.submit(submission, never))
    await all(rig, driver, submission, (status) => status.kind === 'running')
    await driver.cancel(submission.tag, [1], never)
    await driver.cancel(submission.tag, [1], never)
    const status = await settled(rig, async () => {
      const [first] = await statuses(driver, submission)
      return first?.kind === 'ended' ? first : undefined
    })
    assert.equal(status.how, 'cancelled')
    assert.equal((await statuses(driver, submission))[1]?.kind, 'running')
    await driver.cancel(submission.tag, 'all', never)
    const ended = await allEnded(rig, driver, submission)
    assert.equal(
      ended.map((task) => task.how),
      ['cancelled', 'cancelled'],
    )
    await driver.cancel(submission.tag, 'all', never)
    await driver.cancel('00000000000000ff', 'all', never)
  })

  test('cancels a queued task, which then never starts', async (rig, driver) => {
    const running = make(rig, 'sleep 8000', { cores: rig.coresTotal })
    const waiting = make(rig, 'echo started', { cores: rig.coresTotal })
    assert.accepted(await driver.submit(running, never))
    await all(rig, driver, running, (status) => status.kind === 'running')
    assert.accepted(await driver.submit(waiting, never))
    await all(rig, driver, waiting, (status) => status.kind === 'queued')
    await driver.cancel(waiting.tag, [0], never)
    const [ended] = await allEnded(rig, driver, waiting)
    assert.equal([ended?.how, ended?.exitCode], ['cancelled', -1])
    assert.equal(ended?.startedEpochMs, ended?.endedEpochMs)
    await driver.cancel(running.tag, 'all', never)
    await allEnded(rig, driver, running)
    assert.equal(rig.output(waiting, 0).stdout, '')
  })

  test('cancels one pending task and leaves the others pending', async (rig, driver) => {
    const running = make(rig, 'sleep 8000', { cores: rig.coresTotal })
    const taskIndexes = [5, 6, 7, 8]
    const waiting = make(rig, 'echo started', { cores: rig.coresTotal, taskIndexes })
    assert.accepted(await driver.submit(running, never))
    await all(rig, driver, running, (status) => status.kind === 'running')
    assert.accepted(await driver.submit(waiting, never))
    await driver.cancel(waiting.tag, [6, 8], never)
    await settled(rig, async () => {
      const kinds = (await statuses(driver, waiting)).map((status) => status?.kind)
      return kinds.join() === 'queued,ended,queued,ended'
    })
    await driver.cancel(running.tag, 'all', never)
    const ended = await allEnded(rig, driver, waiting)
    assert.equal(
      ended.map((task) => task.how),
      ['exited', 'cancelled', 'exited', 'cancelled'],
    )
    assert.equal(
      ended.map((task) => task.exitCode),
      [0, -1, 0, -1],
    )
  })

  test('submits only once for repeated requests, and finds the job by its tag', async (rig, driver) => {
    const submission = make(rig, 'echo once')
    assert.equal(await driver.find(submission.tag, never), undefined)
    const answers = [
      await driver.submit(submission, never),
      ...(await Promise.all([driver.submit(submission, never), driver.submit(submission, never)])),
    ]
    const ids = new Set(answers.map((answer) => assert.accepted(answer).localId))
    assert.equal(ids.size, 1)
    assert.equal(await driver.find(submission.tag, never), [...ids][0])
    await allEnded(rig, driver, submission)
    assert.equal(assert.accepted(await driver.submit(submission, never)).localId, [...ids][0])
    const seen = await statuses(driver, submission)
    assert.equal(
      seen.map((status) => status?.kind),
      ['ended'],
    )
    assert.equal(rig.output(submission, 0).stdout, 'once\n')
  })

  test('submits two tranches concurrently, in any order', async (rig, driver) => {
    const both = [make(rig, 'echo a'), make(rig, 'echo b')]
    await Promise.all(both.map(async (one) => assert.accepted(await driver.submit(one, never))))
    for (const one of both) await allEnded(rig, driver, one)
  })

  test('holds and releases pending tasks without affecting running tasks', async (rig, driver) => {
    if (!driver.abilities.hold || rig.holdsOnlyWhole) return
    const running = make(rig, 'sleep 8000', { cores: rig.coresTotal })
    const waiting = make(rig, 'echo started', { cores: rig.coresTotal, taskIndexes: [5, 6] })
    assert.accepted(await driver.submit(running, never))
    await all(rig, driver, running, (status) => status.kind === 'running')
    assert.accepted(await driver.submit(waiting, never))
    for (const _ of [1, 2]) {
      assert.accepted(await driver.control(waiting.tag, [6], { kind: 'hold' }, never))
    }
    await settled(rig, async () => {
      const [first, second] = await statuses(driver, waiting)
      return (
        second?.kind === 'queued' &&
        second.held === true &&
        first?.kind === 'queued' &&
        first.held !== true
      )
    })
    await driver.cancel(running.tag, 'all', never)
    await settled(rig, async () => (await statuses(driver, waiting))[0]?.kind === 'ended')
    await driver.stop()
    const again = await rig.open()
    const [, held] = await statuses(again, waiting)
    assert.ok(held?.kind === 'queued' && held.held === true, JSON.stringify(held))
    for (const _ of [1, 2]) {
      assert.accepted(await again.control(waiting.tag, 'all', { kind: 'release' }, never))
    }
    const ended = await allEnded(rig, again, waiting)
    assert.equal(
      ended.map(({ exitCode }) => exitCode),
      [0, 0],
    )
    await again.stop()
  })

  test('suspends and resumes a running task', async (rig, driver) => {
    if (!driver.abilities.suspend) return
    const submission = make(rig, `${untilLetGo(driver)}; exit 7`)
    assert.accepted(await driver.submit(submission, never))
    await all(rig, driver, submission, (status) => status.kind === 'running')
    for (const _ of [1, 2]) {
      assert.accepted(await driver.control(submission.tag, 'all', { kind: 'suspend' }, never))
    }
    await settled(rig, async () => {
      const [status] = await statuses(driver, submission)
      return status?.kind === 'running' && status.suspended === true
    })
    letGo(submission)
    for (const _ of [1, 2]) {
      assert.accepted(await driver.control(submission.tag, 'all', { kind: 'resume' }, never))
    }
    const [ended] = await allEnded(rig, driver, submission)
    assert.equal([ended?.how, ended?.exitCode], ['exited', 7])
  })

  test('cancels a suspended task', async (rig, driver) => {
    if (!driver.abilities.suspend) return
    const submission = make(rig, 'sleep 8000')
    assert.accepted(await driver.submit(submission, never))
    await all(rig, driver, submission, (status) => status.kind === 'running')
    assert.accepted(await driver.control(submission.tag, 'all', { kind: 'suspend' }, never))
    await driver.cancel(submission.tag, 'all', never)
    const [ended] = await allEnded(rig, driver, submission)
    assert.equal(ended?.how, 'cancelled')
  })

  test('signals the processes of a running task, and refuses invalid requests with a reason', async (rig, driver) => {
    if (!driver.abilities.signal) return
    const submission = make(rig, 'sleep 8000')
    assert.accepted(await driver.submit(submission, never))
    await all(rig, driver, submission, (status) => status.kind === 'running')
    const kill = { kind: 'signal', name: 'KILL' } as const
    assert.accepted(await driver.control(submission.tag, 'all', kill, never))
    const [ended] = await allEnded(rig, driver, submission)
    assert.equal([ended?.how, ended?.exitCode], ['exited', 137])
    assert.accepted(await driver.control(submission.tag, 'all', kill, never))
    assert.accepted(await driver.control(makeTag(), 'all', kill, never))
    const held = await driver.control(makeTag(), 'all', { kind: 'hold' }, never)
    if (driver.abilities.hold) assert.accepted(held)
    else assert.refused(held, 'unable')
    if (driver.abilities.requeue) return
    const again = await driver.control(submission.tag, 'all', { kind: 'requeue' }, never)
    assert.ok(assert.refused(again, 'unable').words.length > 5)
  })

  test('requeues a running task, which then runs again', async (rig, driver) => {
    if (!driver.abilities.requeue || driver.kind === 'fake') return
    const script = 'echo run; [ "$(grep -c run .gridnode/stdout)" -ge 2 ] || sleep 8000; exit 8'
    const submission = make(rig, script)
    assert.accepted(await driver.submit(submission, never))
    await settled(rig, async () => rig.output(submission, 0).stdout === 'run\n')
    await all(rig, driver, submission, (status) => status.kind === 'running')
    assert.accepted(await driver.control(submission.tag, 'all', { kind: 'requeue' }, never))
    const [ended] = await allEnded(rig, driver, submission)
    assert.equal([ended?.how, ended?.exitCode], ['exited', 8])
    assert.equal(rig.output(submission, 0).stdout, 'run\nrun\n')
  })

  test('starts an additional process inside a running task', async (rig, driver) => {
    if (!driver.enter) return
    const submission = make(rig, 'echo here >mine; sleep 8000', { taskIndexes: [3, 7] })
    assert.accepted(await driver.submit(submission, never))
    await all(rig, driver, submission, (status) => status.kind === 'running')
    const [, second] = submission.tasks
    const entered = await driver.enter(submission.tag, second!.taskIndex, never)
    const { prefix, environment, cwd } = assert.accepted(entered)
    const script =
      'until [ -s mine ]; do sleep 0.1; done; cat mine; echo $GRIDNODE_TASK_ID; ' + 'cat; exit 6'
    const ran = await run([...prefix, 'sh', '-c', script], {
      env: environment,
      cwd,
      input: 'fed\n',
      timeoutMs: 600_000,
    })
    assert.equal([ran.code, ran.stdout], [6, `here\n${second!.taskIndex}\nfed\n`], ran.stderr)
    await driver.cancel(submission.tag, 'all', never)
    await allEnded(rig, driver, submission)
    assert.refused(await driver.enter(submission.tag, second!.taskIndex, never), 'state')
  })

  test('recovers running, queued and ended tasks after a restart', async (rig, driver) => {
    const whole = rig.coresTotal
    const ended = make(rig, 'exit 3')
    assert.accepted(await driver.submit(ended, never))
    const [before] = await allEnded(rig, driver, ended)
    const running = make(rig, `echo alive; ${untilLetGo(driver)}; exit 4`, { cores: whole })
    const queued = make(rig, 'exit 5', { cores: whole })
    assert.accepted(await driver.submit(running, never))
    await all(rig, driver, running, (status) => status.kind === 'running')
    assert.accepted(await driver.submit(queued, never))
    await driver.stop()

    const again = await rig.open()
    const [after] = await allEnded(rig, again, ended)
    assert.equal(after?.endedEpochMs, before?.endedEpochMs)
    for (const one of [ended, running, queued]) {
      assert.ok(await again.find(one.tag, never))
      assert.accepted(await again.submit(one, never))
    }
    letGo(running)
    const codes: number[] = []
    for (const one of [ended, running, queued]) {
      codes.push((await allEnded(rig, again, one))[0]?.exitCode ?? -2)
    }
    assert.equal(codes, [3, 4, 5])
    assert.equal(rig.output(running, 0).stdout, 'alive\n')
    await again.stop()
  })

  test('keeps reporting an ended task until the daemon requests deletion of its record', async (rig, driver) => {
    const submission = make(rig, 'exit 0')
    assert.accepted(await driver.submit(submission, never))
    const first = await allEnded(rig, driver, submission)
    assert.equal(await statuses(driver, submission), first)
    await driver.forget(submission.tag)
    await driver.forget(submission.tag)
    assert.equal(mine(await driver.query(never), submission), [])
    await driver.stop()
    const again = await rig.open()
    assert.equal(mine(await again.query(never), submission), [])
    await again.stop()
  })

  test('refuses a task that can never run, and states the reason', async (rig, driver) => {
    const large = make(rig, 'true', { cores: rig.coresTooMany })
    const refusal = assert.refused(await driver.submit(large, never), 'tooLarge')
    assert.ok(refusal.words.length > 10, refusal.words)
    assert.equal(await driver.find(large.tag, never), undefined)
    const elsewhere = { ...make(rig, 'true'), queue: 'nosuchqueue' }
    assert.match(assert.refused(await driver.submit(elsewhere, never), 'queueUnknown').words, /\w+/)
    const eternal = make(rig, 'true', { walltimeSeconds: 10 * 366 * 86_400 })
    assert.refused(await driver.submit(eternal, never), 'tooLarge')
    assert.refused(await driver.submit({ ...make(rig, 'true'), command: [] }, never), 'refused')
    assert.equal(mine(await driver.query(never), large), [])
  })

  test('reports the free capacity and its changes', async (rig, driver) => {
    const idle = await settled(rig, async () => {
      const now = await driver.capacity(never)
      return now.coresFree === rig.coresTotal && now.tasksRunning === 0 ? now : undefined
    })
    assert.equal(idle.coresTotal, rig.coresTotal)
    assert.equal(idle.queues.length, 1)
    assert.ok((idle.queues[0]?.walltimeSecondsMax ?? 0) > 0)
    const submission = make(rig, 'sleep 8000', { taskIndexes: [0, 1] })
    assert.accepted(await driver.submit(submission, never))
    await settled(rig, async () => {
      const busy = await driver.capacity(never)
      return busy.coresFree === rig.coresTotal - 2 && busy.tasksRunning === 2
    })
    await driver.cancel(submission.tag, 'all', never)
    await allEnded(rig, driver, submission)
    await settled(rig, async () => (await driver.capacity(never)).coresFree === rig.coresTotal)
  })

  test('uses one scheduler query for all tasks', async (rig, driver) => {
    const array = make(rig, 'exit 0', { taskIndexes: [0, 1, 2] })
    const many = [array, make(rig, 'exit 1'), make(rig, 'exit 2')]
    for (const one of many) assert.accepted(await driver.submit(one, never))
    const before = rig.queriesAsked()
    assert.equal((await driver.query(never)).length, 5)
    assert.ok(rig.queriesAsked() - before <= 1)
    for (const one of many) await allEnded(rig, driver, one)
  })

  test('notifies the daemon when the state of a task changes', async (rig, driver) => {
    let hints = 0
    driver.onHint(() => hints++)
    const submission = make(rig, 'exit 0')
    assert.accepted(await driver.submit(submission, never))
    await allEnded(rig, driver, submission)
    assert.ok(hints > 0)
  })

  arrayTests(test)
  gateTests(test)
  graceTests(test)

  if (outages)
    test("returns errors while the scheduler is unreachable, and reports the task's real outcome afterwards", async (rig, driver) => {
      assert.ok(rig.outage, 'the rig can simulate an outage')
      const submission = make(rig, `${untilLetGo(driver)}; exit 6`)
      assert.accepted(await driver.submit(submission, never))
      await all(rig, driver, submission, (status) => status.kind === 'running')
      await rig.outage.begin()
      // The calls run concurrently, because a real scheduler's commands retry for seconds before
      // they fail.
      await Promise.all([
        failed(driver.query(never)),
        failed(driver.capacity(never)),
        failed(driver.submit(make(rig, 'true'), never)),
      ])
      letGo(submission)
      await rig.outage.end()
      const [ended] = await allEnded(rig, driver, submission)
      assert.equal([ended?.how, ended?.exitCode], ['exited', 6])
    })

  test("rejects every call when the caller's signal is aborted", async (rig, driver) => {
    const gone = AbortSignal.abort(new Error('no longer wanted'))
    for (const call of [
      () => driver.query(gone),
      () => driver.submit(make(rig, 'true'), gone),
      () => driver.capacity(gone),
      () => driver.find('0123456789abcdef', gone),
    ]) {
      const error = await assert.rejects(call, /./)
      assert.equal((error as { code?: string }).code, 'aborted')
    }
  })
  return t
}

async function failed(promise: Promise<unknown>): Promise<void> {
  const error = await assert.rejects(promise, /./)
  const { code = '' } = error as { code?: string }
  assert.ok(['unreachable', 'timeout'].includes(code), String(error))
}
