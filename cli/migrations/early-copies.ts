// Converts the early copies of version 0.5.0. They always have their final names, and each file that
// they have replaced is kept under a hidden name.

import { renameSync } from 'node:fs'
import { serialize } from 'node:v8'
import { shownId } from '../../protocol/base/decimal-id.ts'
import { conflictCopyNames } from '../../protocol/rules/jobs/inherit.ts'
import { printable } from '../base/output.ts'
import type { Terminal } from '../base/terminal.ts'
import { expiredJobs, openRecords, type JobRecord } from '../results/records.ts'
import { statusOf } from '../results/result-paths.ts'
import type { EarlyFile, EarlyState, Version } from '../submit/share/early-copies.ts'
import { readRecords, readTable, replace, type Change, type Step } from './step.ts'

interface FormerRecord extends JobRecord {
  readonly earlyCopies?: object
}

interface FormerState extends EarlyState {
  readonly files: readonly (EarlyFile & {
    readonly before?: Version & { readonly backup: string }
  })[]
}

export const earlyCopies: Step = {
  format: 1,
  locksFiles: true,
  changes(terminal) {
    const rewrite = (path: string, content: () => string | Uint8Array): Change => ({
      paths: [path],
      apply: () => replace(terminal, path, content()),
    })
    return [
      ...readRecords<FormerRecord>(terminal, 'open')
        .filter(({ value }) => value.earlyCopies)
        .map(({ path, value }) => rewrite(path, () => JSON.stringify(withFinalNames(value)))),
      // A job that waits in the home's scheduler has its record in its snapshot.
      ...readTable<{ readonly record: FormerRecord }>(terminal, 'native-snapshots')
        .filter(({ value }) => value.record.earlyCopies)
        .map(({ path, value }) =>
          rewrite(path, () => serialize({ ...value, record: withFinalNames(value.record) })),
        ),
      ...readRecords<FormerState>(terminal, 'early')
        .filter(
          ({ name, value }) => !name.endsWith('.part') && value.files.some((one) => one.before),
        )
        .map(({ path, value }) =>
          rewrite(path, () => JSON.stringify(revealBackups(terminal, value))),
        ),
    ]
  },
}

function withFinalNames({ earlyCopies: _, ...record }: FormerRecord): JobRecord {
  return { ...record, earlyNames: 'final' }
}

/** A local program may still write to a replaced file, so it gets a visible name. */
function revealBackups(terminal: Terminal, state: FormerState): EarlyState {
  const records = openRecords(terminal)
  const job = records.get(state.job) ?? state
  const files = state.files.map(({ before, ...file }): EarlyFile => {
    if (!before) return file
    const { backup, ...sent } = before
    if (statusOf(backup)) {
      const name = conflictCopyNames(file.location, job).find((one) => !statusOf(one)) ?? backup
      const note = `the version of ${file.location} from before the run is in ${name}`
      renameSync(backup, name)
      records.addNotes(expiredJobs, `gridnode: job ${shownId(job)}: ${printable(note)}\n`)
    }
    // Until the first write is complete, the path has the file that was sent.
    return { written: sent, ...file }
  })
  return { ...state, files }
}
