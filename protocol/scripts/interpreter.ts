// Determines the interpreter of a job script.

import type { Directives } from './directives.ts'

/** Returns the interpreter from -S, or else from the `#!` line, or else the dialect's default. */
export function interpreterOf(script: string, { options, dialect }: Directives): string {
  if (options.shell !== undefined) return options.shell
  if (script.startsWith('#!')) return (script.split('\n', 1)[0] ?? '').slice(2).trim()
  return dialect === 'pbs' || dialect === 'torque' ? '/bin/bash' : '/bin/sh'
}

/** Returns the script with the `#!` line that a host requires. */
export function withInterpreter(script: string, directives: Directives): string {
  if (script.startsWith('#!') && directives.options.shell === undefined) return script
  return `#!${interpreterOf(script, directives)}\n${script}`
}
