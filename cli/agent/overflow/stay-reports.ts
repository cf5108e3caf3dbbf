// [FORWARD-5] Reports to the service and to the job's error file why a job stays or returns.

import { appendFileSync } from 'node:fs'
import { strandedPrefix } from '../../../node/overflow/spool.ts'
import type { StayCause } from '../../../protocol/rules/jobs/stay-reasons.ts'
import { printable } from '../../base/output.ts'
import { attempt } from '../../submit/local-paths.ts'
import type { Agent } from './forwarded.ts'

/** [STAY-3] A refusal means that the job no longer waits. */
export async function sendCause(
  agent: Agent,
  id: number,
  { code, subject = '' }: StayCause,
): Promise<void> {
  await agent.change(id, `cause ${code} ${subject}`)
}

/** Returns whether the service has cancelled the job. Its comment has the same text. */
export function reportStranded(
  path: string | undefined,
  why: string,
  reply: string | undefined,
): boolean {
  if (!reply?.startsWith(strandedPrefix)) return false
  const text = `not run: ${why}; it cannot return to this cluster: ${reply.slice(strandedPrefix.length)}`
  appendNote(path, text)
  return true
}

export function appendNote(path: string | undefined, text: string): void {
  if (path) attempt(() => appendFileSync(path, `gridnode: ${printable(text)}\n`))
}
