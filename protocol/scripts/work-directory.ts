// Interprets the working directory that a script requests, such as with `--chdir` or `-wd`.

import { ok, refuse, type Outcome } from '../base/outcome.ts'
import { normalized } from './shell/posix-path.ts'

/**
 * Returns the path under which a task sees its working directory, or undefined if the host chooses
 * it. A script that requests the submission directory needs no mapping. Any other absolute path is
 * mapped to the task's directory, if the host supports that.
 *
 * @param cwd the submission directory; undefined for the API and the console, which have none
 */
export function directorySeen(
  requested: string | undefined,
  cwd: string | undefined,
): Outcome<string | undefined, string> {
  if (requested === undefined) return ok(undefined)
  const own = cwd ?? '.'
  const path = requestedDirectory(requested, own)
  if (path === normalized(own)) return ok(undefined)
  if (withPwd(requested, own).startsWith('/')) return ok(path)
  return refuse(
    `working directory ${requested} is not supported: each task starts in its own directory; ` +
      'send the files as inputs, and change directory in the script',
  )
}

/** Resolves the request against the submission directory, which `$PWD` also refers to. */
export function requestedDirectory(requested: string, cwd: string): string {
  const path = withPwd(requested, cwd)
  return normalized(path.startsWith('/') ? path : `${cwd}/${path}`)
}

function withPwd(path: string, cwd: string): string {
  return path.replace(/^\$(PWD|\{PWD\})(?=\/|$)/, () => cwd)
}
