// Starts the program that provides a task's view: bubblewrap, or Apptainer if the site has set
// `scheduler.apptainer`.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { outsideDirectory } from '../../../protocol/rules/jobs/data/outside-writes.ts'
import { readProgram } from '../../system/program-file.ts'
import { taskSignals } from '../processes/signal-shield.ts'

const inside = `gn_signals="${taskSignals.join(' ')}"
${readProgram('./apptainer/inside.sh', import.meta.url)}`

/** Shell code. The parameters are the options of bubblewrap, `--`, and the task's command. */
export const launchView = `[ -n "$gn_apptainer" ] ||
  exec bwrap \${GRIDNODE_USERNS_FD:+--userns "$GRIDNODE_USERNS_FD"} --die-with-parent "$@"
gn_nodes=$gn_here/${outsideDirectory}/nodes
gn_plan=${quotedWord(readProgram('./apptainer/plan.awk', import.meta.url))}
gn_inside=${quotedWord(inside)}
${readProgram('./apptainer/launch.sh', import.meta.url)}`
