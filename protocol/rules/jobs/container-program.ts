// Defines the requirement of a script that runs Apptainer or Singularity itself. It is an ordinary
// term on the site's software, so `alter --require` can remove it.

import { withTerm } from './gpu-model.ts'
import { needsOf, type ResourceRequest } from './needs.ts'
import type { Attributes } from './requirements.ts'

export const containerPrograms = ['apptainer', 'singularity'] as const

/** The attribute of a site at which a task in a view cannot run these programs. */
export const noNestedContainers = 'no_nested_containers'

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

/** [DATA-13] Returns a site's attributes without the container programs that the job cannot run. */
export function usableAttributes(
  attributes: Attributes,
  job: ResourceRequest,
  isHome: boolean,
): Attributes {
  if (attributes[noNestedContainers] === undefined) return attributes
  if (!needsOf(job, isHome)?.abilities.includes('seen_at')) return attributes
  return Object.fromEntries(
    Object.entries(attributes).filter(([name]) => !/^software_(apptainer|singularity)/.test(name)),
  )
}
