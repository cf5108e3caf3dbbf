// [MISS-1] Provides the program that records a task's lookups on the compute node, and reads the
// record when the task has finished.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { lookupsBytesMax } from '../../../protocol/rules/jobs/data/lookups.ts'
import { reservedName } from '../../../protocol/rules/jobs/manifest.ts'
import { restoreTaskSignals, taskSignals } from '../../scheduler/processes/signal-shield.ts'
import type { Workspace } from '../../staging/workspace.ts'
import { readProgram } from '../../system/program-file.ts'
import { readOwnFile } from '../own-file.ts'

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
export function readLookups(
  workspace: Pick<Workspace, 'peek'>,
  directory: string,
): Promise<Buffer> {
  return readOwnFile(workspace, directory, { name: 'lookups', bytesMax: lookupsBytesMax })
}
