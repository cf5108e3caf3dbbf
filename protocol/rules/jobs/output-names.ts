// Defines the default output pattern, which selects the new and changed files of a task.

import { rootsDirectory } from './roots.ts'

/** [STAGE-10] The reserved output pattern for new and changed files. */
export const changedFilesPattern = '**/**'

export function returnsChangedFiles({ outputs }: { readonly outputs: readonly string[] }): boolean {
  return outputs.length === 1 && outputs[0] === changedFilesPattern
}

export interface OutputRequest {
  readonly outputs: readonly string[]
  readonly dialect?: string | undefined
  readonly gateway?: string | undefined
}

/**
 * Checks whether a job returns files that neither `--out` nor a scheduler's directives ask for. They
 * may be temporary files, so they must not make the job, its download or a dependent job fail.
 */
export function returnsUnrequestedFiles(job: OutputRequest): boolean {
  return returnsChangedFiles(job) && job.dialect === undefined && job.gateway === undefined
}

/** Formats a job's output patterns for display. */
export function outputsText(outputs: readonly string[]): string {
  if (outputs.join() === '**') return 'all files'
  return returnsChangedFiles({ outputs })
    ? 'new and changed files'
    : outputs.filter((one) => one !== rootsDirectory).join(' ')
}
