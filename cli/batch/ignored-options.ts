// Formats warnings about options that a batch command accepts but ignores.

import type { Directives } from '../../protocol/scripts/directives.ts'
import { printable } from '../base/output.ts'

const notesMax = 20

/** Returns newline-terminated lines for standard error; only warnings with `sbatch --quiet`. */
export function ignoredNotes(directives: Directives): readonly string[] {
  const { switches, dialect } = directives
  const isQuiet = dialect === 'slurm' && switches.quiet
  const ignored = [
    ...directives.ignored.filter(({ isWarning }) => isWarning),
    ...directives.ignored.filter((one) => !one.isWarning && !one.overridden && !isQuiet),
  ]
  const notes = ignored
    .slice(0, notesMax)
    .map(
      ({ line, option, why, isWarning }) =>
        (isWarning ? 'warning: ' : '') +
        (line > 0 ? `line ${line}: ` : '') +
        (option === 'note' ? why : `${option} is ignored: ${why}`),
    )
  const more = ignored.length - notes.length
  if (more > 0) notes.push(`and ${more} more; 'gridnode quote' lists the script's ignored options`)
  return notes.map((note) => `gridnode: ${printable(note)}\n`)
}
