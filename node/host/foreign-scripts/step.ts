// Generates `.gridnode/step`, the program that the host's launchers start in place of a user's
// command: `step DIRECTORY COMMAND...`. The scheduler starts such processes itself, outside the
// task's view and with its own job id. The program enters the view and restores the job's id
// [VAR-5].

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { rootsDirectory } from '../../../protocol/rules/jobs/roots.ts'
import { viewProgram } from '../../scheduler/batch/view.ts'
import { readProgram } from '../../system/program-file.ts'

/** Defines `gn_exec COMMAND...`. */
export const execFunction = readProgram('./programs/exec-command.sh', import.meta.url)

export const patternFunction = readProgram('./programs/file-pattern.sh', import.meta.url)

/** Its header sets the other parameters of step.sh. */
export const stepProgram = `gn_roots=${rootsDirectory}
gn_view_program=${quotedWord(viewProgram)}
${execFunction}
${readProgram('./programs/step.sh', import.meta.url)}
`
