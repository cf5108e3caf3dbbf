// Tests that a wide guest job does not starve in the queue of the embedded executor.

import type { Submission } from '../../../../node/scheduler/driver.ts'
import { nextStarts } from '../../../../node/scheduler/embedded/next-starts.ts'
import {
  addTranche,
  emptyQueue,
  enqueue,
  setEnded,
  setRunning,
} from '../../../../node/scheduler/embedded/queue.ts'
import { assert, suite } from '../../../harness.ts'

const t = suite('rank of guest jobs')
const hourMs = 3_600_000

/**
 * Returns the hour at which a guest of 16 cores starts, which arrives at hour 3. For 48 hours, local
 * jobs of 2 cores and 3 hours keep half of the 16 cores busy.
 */
function guestStart(yieldSeconds?: number, extra: Partial<Submission> = {}): number | undefined {
  const queue = emptyQueue(16, 0)
  for (let hour = 0; hour < 60; hour += 0.75) {
    const epochMs = hour * hourMs
    const submit = (coresPerTask: number, more: Partial<Submission> = {}): void => {
      const sequence = queue.tranches.size
      const submission = {
        tag: String(sequence),
        jobName: '',
        command: ['true'],
        environment: {},
        tasks: [{ taskIndex: 0, directory: '/' }],
        resources: { coresPerTask, memoryBytesPerTask: 0, walltimeSeconds: 3 * 3_600 },
        queued: { epochMs, yieldSeconds },
        ...more,
      }
      const entry = { sequence, submission, forgotten: false, baseOf: String }
      enqueue(queue, addTranche(queue, entry).tasks.get(0)!)
    }
    for (const task of queue.running) {
      const { status } = task
      if (status.kind !== 'running' || epochMs < status.startedEpochMs + 3 * hourMs) continue
      setEnded(queue, task, {
        ...status,
        kind: 'ended',
        how: 'exited',
        exitCode: 0,
        endedEpochMs: epochMs,
      })
    }
    if (hour <= 48) submit(2)
    if (hour === 3) submit(16, { guest: true, ...extra })
    for (const task of nextStarts(queue, epochMs, 0)) {
      if (task.tranche.submission.guest) return hour
      setRunning(queue, task, undefined, epochMs)
    }
  }
  return undefined
}

t('[GUEST-5] a wide guest starts after the local jobs that it has yielded to', () => {
  assert.equal(guestStart(), 11.25)
  assert.equal(guestStart(1), 6)
})

t('[GUEST-5] a guest stays last if it is interruptible, or the administrator wants that', () => {
  assert.equal(guestStart(undefined, { noticeSeconds: 60 }), 51)
  assert.equal(guestStart(365 * 86_400), 51)
})
