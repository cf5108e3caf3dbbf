// Generates the program that starts a task in place [OWNER-2]. It opens the real output files, and
// links to them from `.gridnode`, where streams.ts finds them. Pure.

import { posix } from 'node:path'
import type { NumberedJob } from '../../../protocol/base/decimal-id.ts'
import { quotedWord } from '../../../protocol/base/shell-word.ts'
import type { JobDocument } from '../../../protocol/rules/jobs/job.ts'
import { expandPattern } from '../../../protocol/rules/jobs/output-paths.ts'
import type { InPlace } from '../../../protocol/rules/jobs/users/as-owner.ts'

interface TaskFacts extends NumberedJob {
  readonly document: JobDocument
  readonly task: number
  readonly site: string
}

/** File name in `.gridnode` [OWNER-3]. */
export const privateVariablesName = 'variables'

/**
 * Arguments: stream, path, and 1 to append. As in Slurm, a file is truncated and then appended to,
 * so that tasks which share it keep their lines.
 */
const openStream = `gn_open() {
  [ -d "\${2%/*}/" ] || mkdir -p "\${2%/*}"
  if [ -e "$2" ] && [ ! -f "$2" ]; then return; fi
  if [ "$3" = 1 ]; then true >>"$2" && gn_size=$(stat -L -c %s -- "$2"); else true >"$2" && gn_size=0; fi ||
    { echo "gridnode: the task cannot start: cannot write to $2 on $(uname -n)" >&2; exit 1; }
  echo "$gn_size" >".gridnode/$1.offset" && ln -sfn -- "$2" ".gridnode/$1.link"
}`

/** Returns the shell code that precedes a task's preface. */
export function inPlaceSetup(facts: TaskFacts, { directory, stdout, stderr }: InPlace): string {
  const umask = facts.document.process?.umask
  const [out, error] = [stdout, stderr].map(({ pattern }) => pathWord(facts, directory, pattern))
  const open = (stream: string, word: string, append: number): string =>
    `(${umask === undefined ? '' : `umask ${umask}; `}gn_open ${stream} ${word} ${append}) || exit`
  return [
    `[ ! -f .gridnode/${privateVariablesName} ] || . ./.gridnode/${privateVariablesName}`,
    `[ -d ${quotedWord(directory)} ] || {
  echo "gridnode: the task cannot start: $(uname -n) has no directory" ${quotedWord(directory)} >&2
  exit 1
}`,
    openStream,
    ...(out === undefined ? [] : [open('stdout', out, stdout.append)]),
    ...(error === undefined || error === out ? [] : [open('stderr', error, stderr.append)]),
    ...(out === undefined ? [] : [`exec >>${out}`]),
    ...(error === undefined ? [] : [error === out ? 'exec 2>&1' : `exec 2>>${error}`]),
  ].join('\n')
}

/** Returns an absolute path as a shell word, or undefined if the stream has no file. */
function pathWord(
  { document, task, site, ...numbers }: TaskFacts,
  directory: string,
  pattern: string,
): string | undefined {
  if (pattern === '') return undefined
  const { dialect = 'slurm', name, user, array } = document
  const facts = { ...numbers, dialect, name, user, array: array === 1 }
  // In `host:/path` the host is ignored.
  const path = expandPattern(facts, { task, site }, pattern.replace(/^[A-Za-z0-9.-]*:(?=\/)/, ''))
  if (path.startsWith('~/')) return `"$HOME"${quotedWord(path.slice(1))}`
  return quotedWord(posix.isAbsolute(path) ? path : `${directory}/${path}`)
}
