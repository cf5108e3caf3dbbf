// Defines the state of a started embedded executor, persists its tranches, and samples its tasks.

import { clock, type Timer } from '../../system/clock.ts'
import type { TrancheStore } from '../tranche-store.ts'
import type { EmbeddedConfig } from './config.ts'
import { haltTask, type Launcher } from './launch.ts'
import { heldAndSuspended, type Gate, type Task, type TaskQueue, type Tranche } from './queue.ts'
import { sampleRunning } from './sample.ts'
import type { AdoptedWatch } from './watch.ts'

export interface Note {
  readonly forgotten: boolean
  readonly gate?: Gate | undefined
  readonly held?: readonly number[]
  readonly suspended?: readonly number[]
}

/** State that exists between `start` and `stop`. */
export interface Session {
  readonly taskQueue: TaskQueue
  readonly store: TrancheStore<Note>
  readonly watch: AdoptedWatch
  readonly launcher: Launcher
  readonly boot: string
  sequence: number
  sampler: Timer | undefined
  /** Set while a dispatch is scheduled, so that multiple events cause a single dispatch. */
  dispatch: Timer | undefined
  /** Causes a dispatch at the start of the next rental, or when a gate expires. */
  wakeup?: Timer | undefined
  hint: Timer | undefined
}

const sampleMsDefault = 1_000
const sampleMsMax = 10_000
const samplePauseFactor = 50

export function saveTranche({ store }: Session, tranche: Tranche): void {
  const { sequence, submission, forgotten, gate } = tranche
  store.save({ sequence, submission, note: { forgotten, gate, ...heldAndSuspended(tranche) } })
}

/** Saves a gate that is not open. */
export function saveGate(session: Session, tranche: Tranche): void {
  try {
    saveTranche(session, tranche)
  } catch {
    // The disk is full. After a restart, the copy waits at its closed gate again.
  }
}

/**
 * Samples the tasks while any are running. This is slow on a busy machine, so the interval grows to
 * keep sampling to a small fraction of the time.
 */
export function sampleRegularly(session: Session, config: EmbeddedConfig, pauseMs = 0): void {
  session.sampler ??= clock.after(Math.max(config.sampleMs ?? sampleMsDefault, pauseMs), () => {
    const begin = clock.now()
    const halt = (task: Task): void => haltTask(session.launcher, task, 'memory')
    sampleRunning(session.launcher, config.limits?.processesMax, halt)
    session.sampler = undefined
    if (session.taskQueue.running.size === 0) return
    sampleRegularly(
      session,
      config,
      Math.min(sampleMsMax, (clock.now() - begin) * samplePauseFactor),
    )
  })
}
