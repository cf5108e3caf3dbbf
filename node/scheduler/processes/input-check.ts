// [STAGE-12] Generates the shell code that checks a task's inputs when it starts, which may be days
// after staging. The file names are relative to the task's `.gridnode`. Pure.

/** Lists the paths of the inputs, each followed by a zero byte. */
export const inputListName = 'inputs'
/** Exists if the task did not start because an input was missing. */
export const inputsMissingName = 'inputs-missing'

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
