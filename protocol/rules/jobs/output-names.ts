// Defines the default output pattern, which selects the new and changed files of a task.

/**
 * [STAGE-10] The output pattern for new and changed files. Released sites treat it as `**`, so they
 * also return the unchanged inputs.
 */
export const changedFilesPattern = '**/**'

export function returnsChangedFiles({ outputs }: { readonly outputs: readonly string[] }): boolean {
  return outputs.length === 1 && outputs[0] === changedFilesPattern
}

/** Formats a job's output patterns for display. */
export function outputsText(outputs: readonly string[]): string {
  return returnsChangedFiles({ outputs }) ? 'new and changed files' : outputs.join(' ')
}
