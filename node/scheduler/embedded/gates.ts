// Keeps copies at their gates in the embedded executor [COPY-2]. Such a task occupies its cores and
// memory, but has no process. Performs no I/O; the driver persists `Tranche.gate`.

import { setRunning, type Task, type TaskQueue, type Tranche } from './queue.ts'

export function isGateClosed({ submission, gate }: Tranche): boolean {
  return submission.gateSeconds !== undefined && gate?.kind !== 'open'
}

export function isAtGate({ status }: Task): boolean {
  return status.kind === 'queued' && status.isAtGate === true
}

export function setAtGate(taskQueue: TaskQueue, task: Task, sinceEpochMs: number): void {
  setRunning(taskQueue, task, undefined, sinceEpochMs)
  task.status = { kind: 'queued', isAtGate: true }
  task.tranche.gate = { kind: 'reached', sinceEpochMs }
}

/** Returns the time until a task at its gate must release its cores. */
export function gateLeftMs({ tranche, killEpochMs }: Task, nowEpochMs: number): number {
  const { gate, submission } = tranche
  if (gate?.kind !== 'reached' || killEpochMs !== undefined) return 0
  // The clock may have been set back.
  return Math.max(0, submission.gateSeconds! * 1_000 - Math.abs(nowEpochMs - gate.sinceEpochMs))
}

export function tasksAtGates({ running }: TaskQueue): Task[] {
  return [...running].filter(isAtGate)
}
