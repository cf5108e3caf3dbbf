// Generates the shell code that reads the name of a node. Pure.

/** Sets the variable to the output of `uname -n`, usually without starting a program. */
export function readNodeName(variable: string): string {
  return `{ read -r ${variable} </proc/sys/kernel/hostname; } 2>/dev/null || ${variable}=$(uname -n)`
}
