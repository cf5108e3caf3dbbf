// Defines the outcome that all drivers report for a copy that never passed its gate [COPY-2].

import type { EndedTask } from './driver.ts'

export function endedAtGate(epochMs: number, isCancelled = false): EndedTask {
  const unstarted = { exitCode: -1, startedEpochMs: epochMs, endedEpochMs: epochMs }
  if (isCancelled) return { kind: 'ended', how: 'cancelled', ...unstarted }
  const words = 'the sibling released its cores before it received the right to run'
  return { kind: 'ended', how: 'stopped', ...unstarted, words }
}
