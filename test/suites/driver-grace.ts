// Part of the common driver suite: a child process of a task's script can save its data before it
// is killed, both on cancellation and at the walltime.

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Driver, Submission } from '../../node/scheduler/driver.ts'
import { assert } from '../harness.ts'
import { allEnded, endedAtWalltime, make, never, settled, type DriverRig } from './driver-rig.ts'

type Register = (what: string, body: (rig: DriverRig, driver: Driver) => Promise<void>) => void

/** The rig of the federation driver runs its tasks at a site with the embedded executor. */
const isEmbedded = (kind: Driver['kind']): boolean => kind === 'embedded' || kind === 'federation'

/**
 * LSF sends SIGINT first. A command-line scheduler signals one process after another, the deepest
 * first, and more than once. So the program saves until the shell above it has its signal, too. The
 * embedded executor lets the shell live until the program has ended. The program is for bash,
 * because dash may lose a signal while it starts another.
 */
const modelFor = ({ kind }: Driver): string => `#!/bin/bash
trap '' INT
trap 'echo saving >>saved
  ${isEmbedded(kind) ? '' : 'while [ -e /proc/$PPID ]; do sleep 0.1; done'}
  sleep 0.5
  echo saved >>saved
  exit 0' TERM
echo >ready
while :; do sleep 0.1; done
`
/**
 * The ways in which scripts start the program: under a shell without a trap, and under one with a
 * trap.
 */
const script = `case $GRIDNODE_TASK_ID in
  0) ./model; echo >went-on ;;
  1) trap : EXIT; ./model | cat ;;
esac`

export function graceTests(test: Register): void {
  const prepared = (rig: DriverRig, driver: Driver, walltimeSeconds?: number): Submission => {
    const limit = walltimeSeconds === undefined ? {} : { walltimeSeconds }
    const submission = make(rig, script, { taskIndexes: [0, 1], ...limit })
    for (const { directory } of submission.tasks) {
      writeFileSync(join(directory, 'model'), modelFor(driver), { mode: 0o755 })
    }
    return submission
  }
  const areReady = ({ tasks }: Submission): boolean =>
    tasks.every(({ directory }) => existsSync(join(directory, 'ready')))
  const haveSaved = ({ kind }: Driver, { tasks }: Submission): void => {
    for (const { directory } of tasks) {
      const saved = readFileSync(join(directory, 'saved'), 'utf8')
      if (isEmbedded(kind)) assert.equal(saved, 'saving\nsaved\n')
      else assert.ok(saved.endsWith('saved\n'), saved)
      assert.equal(existsSync(join(directory, 'went-on')), false)
    }
  }

  test("a script's child process has time to save its data when the task is cancelled", async (rig, driver) => {
    // Grid Engine sends SIGKILL to a deleted job immediately.
    if (driver.kind === 'fake' || driver.kind === 'grid-engine') return
    const submission = prepared(rig, driver)
    assert.accepted(await driver.submit(submission, never))
    await settled(rig, async () => areReady(submission))
    await driver.cancel(submission.tag, 'all', never)
    const ended = await allEnded(rig, driver, submission)
    assert.equal(
      ended.map((task) => task.how),
      ['cancelled', 'cancelled'],
    )
    haveSaved(driver, submission)
  })

  test("a script's child process has time to save its data at the walltime", async (rig, driver) => {
    if (driver.kind === 'fake') return
    const { submission, ended } = await endedAtWalltime(
      rig,
      driver,
      (walltimeSeconds) => prepared(rig, driver, walltimeSeconds),
      areReady,
    )
    assert.equal(
      ended.map((task) => task.how),
      ['walltime', 'walltime'],
    )
    haveSaved(driver, submission)
  })
}
