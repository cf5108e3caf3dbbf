// Defines the requirement of a script that runs Apptainer or Singularity itself. It is an ordinary
// term on the site's software, so released homes evaluate it and `alter --require` can remove it.

import { withTerm } from './gpu-model.ts'

export const containerPrograms = ['apptainer', 'singularity'] as const

const term = /"((?:apptainer|singularity)\w*)" in software/

/** Appends the term for `software`, a name as in `software["NAME"]`. */
export function withContainerProgram(requirement: string | undefined, software: string): string {
  const own = `"${software}" in software`
  return withTerm(requirement, own)
}

/** Returns the container program that the requirement names and the site lacks, if any. */
export function missingContainerProgram(
  requirement: string,
  attributes: Readonly<Record<string, unknown>>,
): string | undefined {
  const name = term.exec(requirement)?.[1]
  return name !== undefined && attributes[`software_${name}`] === undefined ? name : undefined
}
