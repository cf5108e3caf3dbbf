// [HANDLE-3] Stores how each job of this account is handled, for `status`.

import { uncheckedNote } from '../../../protocol/handling/handling-text.ts'
import type { Handling } from '../../../protocol/handling/handling.ts'
import type { Context } from '../../base/command.ts'
import { messageOf } from '../../base/failure.ts'
import { openTable, readEntry } from '../../base/state-table.ts'
import { printNote } from '../../submit/notes.ts'

const tableName = 'handlings'
const jobsMax = 20_000

export async function storeHandling(
  context: Context,
  job: string,
  handling: Handling,
): Promise<void> {
  const first = { ...handling, stays: handling.stays.slice(0, 1) }
  await storeOrWarn(context, "'gridnode status' will not show how the job is handled", () =>
    openTable(context, tableName, jobsMax).put(job, first),
  )
}

/** A full or read-only state directory must not prevent a job that can do without the entry. */
export async function storeOrWarn({ terminal }: Context, consequence: string, store: () => void) {
  try {
    store()
    return true
  } catch (error) {
    await printNote(terminal, `warning: ${consequence}: ${messageOf(error)}`)
    return false
  }
}

/** A job that cannot be checked says so at its submission. */
export async function noteUnchecked({ terminal }: Context, handling: Handling, prefix: string) {
  const note = uncheckedNote(handling)
  if (note !== undefined) await printNote(terminal, `${prefix}: ${note}`)
}

export function storedHandling(context: Context, job: string): Handling | undefined {
  return readEntry<Handling>(context, tableName, job)
}
