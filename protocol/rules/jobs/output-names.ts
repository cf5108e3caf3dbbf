// Defines the default output pattern, which selects the new and changed files of a task.

/**
 * [STAGE-10] The output pattern for new and changed files. To released sites it means the same as
 * `**`, so they return the unchanged inputs as well.
 */
export const changedFilesPattern = '**/**'

export function returnsChangedFiles({ outputs }: { readonly outputs: readonly string[] }): boolean {
  return outputs.length === 1 && outputs[0] === changedFilesPattern
}

/** The output patterns of a job as a user reads them. */
export function outputsText(outputs: readonly string[]): string {
  return returnsChangedFiles({ outputs }) ? 'new and changed files' : outputs.join(' ')
}
