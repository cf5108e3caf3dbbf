// [MISS-1] Provides the program that records a task's lookups on the compute node, and reads the
// record when the task has finished.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { lookupsBytesMax } from '../../../protocol/rules/jobs/data/lookups.ts'
import { reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { restoreTaskSignals, taskSignals } from '../../scheduler/processes/signal-shield.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { ignoring } from '../../system/failure.ts'
import { readProgram } from '../../system/program-file.ts'

/** The name of the program in `.gridnode`. The steps of a task use it if it exists. */
export const recorderName = 'record'
export const recorderPrefix = ['/bin/sh', `${reservedName}/${recorderName}`, '--task', '/bin/sh']

export const recorderProgram = `#!/bin/sh
gn_reduce=${quotedWord(readProgram('./reduce.awk', import.meta.url))}
gn_signals=${quotedWord(taskSignals.join(' '))}
gn_restore=${quotedWord(restoreTaskSignals)}
${readProgram('./record.sh', import.meta.url)}
`

/** Returns the first part of the record. It is empty if the node did not record. */
export async function readLookups(workspace: Workspace, directory: string): Promise<Uint8Array> {
  const pieces: Uint8Array[] = []
  for (let offset = 0, size = 1; offset < Math.min(size, lookupsBytesMax);) {
    const range = { offset, bytesMax: lookupsBytesMax - offset }
    // The task may have replaced the file.
    const read = await workspace.peek(directory, 'lookups', range).catch(ignoring('PATH_REFUSED'))
    if (!read?.bytes.length) break
    pieces.push(read.bytes)
    ;[offset, size] = [read.offset, read.sizeBytes]
  }
  return Buffer.concat(pieces)
}
