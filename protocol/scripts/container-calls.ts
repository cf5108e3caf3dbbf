// Detects scripts that run Apptainer or Singularity, so that only sites with the program are called.

import { withContainerProgram } from '../rules/jobs/container-program.ts'
import type { JobOptions } from './options/job-options.ts'
import { requiredModules } from './script-modules.ts'
import type { Scan } from './shell/scan-result.ts'

const program = /apptainer|singularity/i
/** A program that is given with a path does not match, because the job may supply it. */
const bareProgram = /^(apptainer|singularity)$/
const existenceChecks = /^(command|which|type|hash)$/

/** [DATA-13] Returns the user's requirement, plus the container program that the script runs. */
export function requirementWithContainers(
  software: string | undefined,
  { requirements, place }: Pick<JobOptions, 'requirements' | 'place'>,
): string | undefined {
  if (place === 'home' || program.test(requirements ?? '')) return requirements
  return software === undefined ? requirements : withContainerProgram(requirements, software)
}

/**
 * Returns undefined if the script runs no such program, tests for it and has a fallback, or loads it
 * as a module, which is a requirement of its own.
 */
export function containerProgram(scan: Scan): string | undefined {
  if (requiredModules(scan).some((module) => program.test(module))) return undefined
  let found: string | undefined
  for (const { words } of scan.commands) {
    // It may follow a launcher that the scan does not know.
    const at = words.findIndex((word) => bareProgram.test(word))
    const [first = ''] = words
    if (at < 0 || first === 'echo' || first === 'printf') continue
    if (existenceChecks.test(first)) return undefined
    const action = words.slice(at + 1).find((word) => !word.startsWith('-'))
    if (action === 'exec' || action === 'run') found ??= words[at]
  }
  return found
}
