// Lists and cancels the scheduler jobs of a job account, including stray jobs [ACCOUNT-6]. The
// commands run as the account, so they see its jobs under any privacy setting and can affect no
// others.
//
// Invariant: a job is recognized by its ID. Its name, which a guest can choose, counts only for a
// submission whose response was lost.

import type { AccountJob, LocalAccount } from '../job-account.ts'
import { jobIdsOf, type Scheduler, type Session } from './tranches.ts'

const idsPerCommand = 500

export async function listAccountJobs(
  scheduler: Scheduler,
  session: Session,
  account: LocalAccount,
  signal: AbortSignal,
): Promise<AccountJob[]> {
  const { dialect, shell } = scheduler
  if (!dialect.accountJobs) return []
  const listed = await shell.run({ argv: dialect.accountJobs.list(account.name), account }, signal)
  const ids = new Set(dialect.accountJobs.read(listed))
  if (ids.size === 0) return []
  await Promise.allSettled(session.submitting.values())
  const known = new Set<string>()
  for (const [tag, { submission, jobId, isRepeated }] of Array.from(session.tranches)) {
    if (submission.account?.name !== account.name) continue
    if (jobId !== undefined) known.add(jobId)
    if (jobId !== undefined && !isRepeated) continue
    for (const id of await jobIdsOf(scheduler, session, tag, signal)) known.add(id)
  }
  return [...ids].map((operand) => {
    const localId = /^\d+/.exec(operand)![0]
    const origin = known.has(localId)
      ? 'current'
      : session.forgotten.has(localId)
        ? 'finished'
        : 'stray'
    return { localId, operand, origin }
  })
}

/** Ignores the exit codes: a job may have just ended, and the next listing shows what remains. */
export async function cancelAccountJobs(
  { dialect, shell }: Scheduler,
  account: LocalAccount,
  jobs: readonly AccountJob[],
  signal: AbortSignal,
): Promise<void> {
  if (!dialect.accountJobs) return
  for (let at = 0; at < jobs.length; at += idsPerCommand) {
    const operands = jobs.slice(at, at + idsPerCommand).map(({ operand }) => operand)
    await shell.run({ argv: [dialect.accountJobs.cancelProgram, ...operands], account }, signal)
  }
}

/** Returns the lines of a listing that are job IDs, such as `12` or `12[].server`. */
export function jobIdLines(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => /^\d+(\[\d*\])?(\.\S+)?$/.test(line))
}
