// Detects scripts that run Apptainer or Singularity, so that only sites with the program are called.

import { withContainerProgram } from '../rules/jobs/container-program.ts'
import type { JobOptions } from './options/job-options.ts'
import { requiredModules } from './script-modules.ts'
import { commandLines } from './script-warnings.ts'

const program = /apptainer|singularity/i
/** A program that is given with a path does not match, because the job may supply it. */
const call = /(?:^|[\s;&|(`])(apptainer|singularity)(?:\s+-[\w-]+){0,8}\s+(?:exec|run)\s/
const existenceCheck = /\b(?:command\s+-v|which|type|hash)\s+(?:apptainer|singularity)\b/
const printing = /\b(?:echo|printf)\s[^;&|(`]*/g

/** [DATA-13] Returns the user's requirement, plus the container program that the script runs. */
export function requirementWithContainers(
  script: string,
  { requirements, place }: Pick<JobOptions, 'requirements' | 'place'>,
): string | undefined {
  if (place === 'home' || program.test(requirements ?? '')) return requirements
  const software = containerSoftware(script)
  return software === undefined ? requirements : withContainerProgram(requirements, software)
}

/**
 * Returns undefined if the script runs no such program, tests for it and has a fallback, or loads it
 * as a module, which is a requirement of its own.
 */
function containerSoftware(script: string): string | undefined {
  if (!program.test(script)) return undefined
  const lines = commandLines(script.replaceAll('\\\n', ' ')).map(({ text }) => text)
  if (lines.some((line) => existenceCheck.test(line))) return undefined
  const [name] = lines.flatMap((line) => call.exec(line.replaceAll(printing, ''))?.[1] ?? [])
  if (name === undefined) return undefined
  return requiredModules(script).some((module) => program.test(module)) ? undefined : name
}
