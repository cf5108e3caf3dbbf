// Opens the gate of a copy on a batch scheduler, without a scheduler command [COPY-3].

import { clock } from '../../../system/clock.ts'
import { readStart } from '../../processes/task-records.ts'
import type { BatchShell } from '../dialect.ts'
import { createRecords } from '../job-of-task.ts'
import { persistTranche, type Session } from '../tranches.ts'

export async function openGate(
  shell: BatchShell,
  session: Session,
  tag: string,
  signal: AbortSignal,
): Promise<void> {
  const tranche = session.tranches.get(tag)
  const task = tranche?.tasks[0]
  if (!tranche || !task?.gate || task.status.kind !== 'queued' || task.cancelled) return
  if (readStart(task.base).kind === 'cancelled') return
  task.gate.openedEpochMs ??= clock.now()
  persistTranche(session, tranche, tranche.jobId)
  const { account } = tranche.submission
  await createRecords(shell, { paths: [`${task.base}.open`], text: '', account }, signal)
}
