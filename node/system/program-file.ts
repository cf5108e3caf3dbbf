// Reads the shell, awk and Python programs that run around tasks from their files in the sources.
// The bundler replaces each call by its result, so an installed package has no such files.

import { readFileSync } from 'node:fs'

/**
 * Returns a program without its comment lines and its final newline. Comments would be copied into
 * every job script and command line. No line of a string or here-document may start with `#`.
 *
 * @param path a literal, relative to `base`
 * @param base the caller's `import.meta.url`
 */
export function readProgram(path: string, base: string): string {
  return readFileSync(new URL(path, base), 'utf8')
    .replaceAll(/^ *#.*\n/gm, '')
    .replaceAll(/^\n+|\n$/g, '')
}
