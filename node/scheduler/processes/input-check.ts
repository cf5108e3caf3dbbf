// [STAGE-12] Generates the shell code that copies and checks a task's inputs when it starts, which
// may be days after staging. The file names are relative to the task's `.gridnode`. Pure.

import { quotedWord } from '../../../protocol/base/shell-word.ts'
import { readProgram } from '../../system/program-file.ts'

/** Lists the paths of the inputs, each followed by a zero byte. */
export const inputListName = 'inputs'
/** Exists if the task did not start because an input was missing. */
export const inputsMissingName = 'inputs-missing'
/** [STAGE-13] Names the shared tree, until the task has copied it. */
export const inputTreeName = 'input-tree'
/** Lists the inputs that are links to cached files: `MODE SECONDS.NANOSECONDS INODE SIZE PATH\0`. */
export const linkedListName = 'record-linked'
/** Is not empty until a task without the recorder has replaced those links by copies. */
export const copyLinkedName = 'copy-linked'
/** Exists if such a link could not be made to behave as a private file. */
export const linkConflictName = 'record-conflict'

/** Defines the shell function `gn_copy_linked`. */
export const copyLinkedFunction = readProgram('./copy-linked.sh', import.meta.url)

/** By the file that requests each. */
const copyPrograms = {
  [inputTreeName]: readProgram('./copy-inputs.sh', import.meta.url),
  [copyLinkedName]: `${copyLinkedFunction}\ngn_copy_linked .gridnode-roots || exit 1`,
}

/**
 * Returns a command for the task's directory, which fails if the shared tree or the links cannot be
 * copied.
 *
 * @param prefix switches to the task's account
 */
export function copyInputs(prefix: readonly string[] = []): string {
  const commands = Object.entries(copyPrograms).map(([name, program]) => {
    const request = `.gridnode/${name}`
    // An NFS client may still find the name, but reads the current content.
    const finish = 'true >"$gn_request" && rm "$gn_request"'
    const script = `exec 2>>.gridnode/stderr\ngn_request=${request}\n${program}\n${finish}`
    const argv = [...prefix, '/bin/sh', '-c', script]
    return `{ [ ! -s ${request} ] || ${argv.map(quotedWord).join(' ')} </dev/null; }`
  })
  return commands.join(' && ')
}

const list = `.gridnode/${inputListName}`

/**
 * A condition for the task's directory. xargs(1) returns 123 if ls(1) has failed, and another code if
 * an image lacks either. A run that the scheduler repeats in the same directory is not checked,
 * because the first run may have deleted inputs.
 */
export const lacksInputs = `[ -f ${list} ] && (
    set -C
    true >${list}-checked || exit
    LC_ALL=C xargs -0 ls -d -- <${list}
    [ $? -eq 123 ] && true >.gridnode/${inputsMissingName}
  ) >/dev/null 2>&1`
