// Matches the hashes in a ledger entry against private documents, with the code of `gridnode audit verify
// --documents`, and summarizes each document.

import { documentLines } from '../../../../protocol/accounting/verify/document-lines.ts'
import { shellWord } from '../../../../protocol/base/shell-word.ts'
import {
  openDocuments,
  parseDocument,
  type PrivateDocument,
} from '../../../../protocol/rules/audit/documents.ts'
import { readJob } from '../../../../protocol/rules/jobs/job.ts'
import type { UsageTotal } from '../../../../protocol/rules/jobs/run.ts'
import { parseStatement } from '../../../../protocol/rules/ledger/statement.ts'
import { plural } from '../shared/format.ts'

export interface OpenedHash {
  readonly kind: PrivateDocument['kind']
  readonly hash: string
  /** How the document contradicts the entry; undefined if it matches. */
  readonly mismatch: string | undefined
  readonly summary: string
}

export interface Opening {
  readonly opened: readonly OpenedHash[]
  /** Number of documents that belong to other entries. */
  readonly others: number
  /** Error for the first line that is not a valid document. */
  readonly unread?: string
}

interface DocumentFile {
  readonly name: string
  readonly bytes: AsyncIterable<Uint8Array>
}

/** Maximum number of matching documents shown. A digest has one for each task of a day. */
const openedMax = 100

/** @param before the usage claimed on the entry's credit hold before this entry */
export async function openHashes(
  note: string,
  before: UsageTotal | undefined,
  files: readonly DocumentFile[],
): Promise<Opening> {
  const entry = parseStatement(note)
  if (!entry.ok) return { opened: [], others: 0, unread: 'cannot parse the entry' }
  // Deduplicates by text, because both the home and the host store the job document.
  const opened = new Map<string, OpenedHash>()
  let others = 0
  let unread: string | undefined
  for (const { name, bytes } of files) {
    for await (const { number, text, read } of documentLines(bytes)) {
      if ('detail' in read) {
        unread ??= `line ${number} of ${name} is not a valid document: ${read.detail}`
        continue
      }
      const [found] = openDocuments([read]).open(entry.value.statement, before)
      if (!found) others += 1
      else if (opened.size < openedMax || found.mismatch !== undefined) {
        opened.set(text, { ...found, summary: summarizeDocument(text) })
      }
    }
  }
  return { opened: [...opened.values()], others, ...(unread !== undefined && { unread }) }
}

function summarizeDocument(line: string): string {
  const parsed = parseDocument(line)
  if (!parsed.ok) return ''
  const document = parsed.value
  switch (document.kind) {
    case 'job': {
      const job = readJob(document.note)
      if (!job.ok) return document.note
      const { user, name, tasks, cores, script, args } = job.value.document
      const size = `tasks ${tasks}, ${plural(cores, 'core')} each`
      const given = args.length === 0 ? '' : `\narguments: ${args.map(shellWord).join(' ')}`
      return `${name}, signed by ${user}: ${size}${given}\n\n${script}`
    }
    case 'bid':
      return document.note
    case 'tranche':
      return `tasks ${document.tasks}`
    case 'meter':
      return document.reports.map(taskText).join('\n')
    case 'digest': {
      const { record } = document
      return `job ${record.job} of ${record.user}, ${taskText(record)}`
    }
  }
}

function taskText({
  task,
  how,
  exit_code,
  core_s,
  gib_s,
}: {
  readonly task: number
  readonly how: string
  readonly exit_code: number
  readonly core_s: number
  readonly gib_s: number
}): string {
  const end = how === '' ? 'not finished' : how === 'exited' ? `exit code ${exit_code}` : how
  return `task ${task}: ${end}, ${plural(core_s, 'core-second')}, ${plural(gib_s, 'GiB-second')}`
}
