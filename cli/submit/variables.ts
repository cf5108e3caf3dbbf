// Reports the submitter's environment variables and software that a job does not receive, or
// receives only at its home.

import { inheritedVariables } from '../../protocol/scripts/job-environment.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { Context } from '../base/command.ts'
import { printable } from '../base/output.ts'

const namesShown = 20

/** @param root the directory that the job sees under its original path, if any */
export async function reportVariables(
  terminal: Context['terminal'],
  options: JobOptions,
  { root }: { readonly root: string | undefined } = { root: terminal.cwd },
): Promise<void> {
  const { sent, withheld } = inheritedVariables({ options, env: terminal.env })
  const byName = 'to send one, name it in --export, -v or --env'
  const lines = [
    ...listed(withheld.secret, (names) => `possible secrets are not sent: ${names}; ${byName}`),
    ...listed(withheld.scheduler, (names) => `scheduler settings not sent: ${names}; ${byName}`),
    ...listed(
      withheld.unfit,
      (names) => `variables not sent (too large or invalid name): ${names}`,
    ),
    ...(options.place === 'home' || options.image !== undefined ? [] : softwareNotes(sent, root)),
  ]
  if (lines.length === 0) return
  await terminal.err.write(lines.map((line) => `gridnode: ${printable(line)}\n`).join(''))
}

function softwareNotes(sent: ReadonlyMap<string, string>, root: string | undefined): string[] {
  const defaults = sent.get('LMOD_SYSTEM_DEFAULT_MODULES')?.split(':') ?? []
  const modules = (sent.get('LOADEDMODULES') ?? '')
    .split(':')
    .filter(
      (module) => module !== '' && !defaults.some((one) => `${module}/`.startsWith(`${one}/`)),
    )
  // Many login shells activate conda's base environment regardless of what the job needs.
  const conda = sent.get('CONDA_DEFAULT_ENV') === 'base' ? undefined : sent.get('CONDA_PREFIX')
  const outside = [sent.get('VIRTUAL_ENV'), conda]
    .filter((path) => path !== undefined && path !== '')
    .filter((path) => root === undefined || !`${path}/`.startsWith(`${root}/`))
  return [
    ...listed(
      modules,
      (names) =>
        `another site loads its own modules for ${names}; select sites with --require, or use --image`,
    ),
    ...outside.map(
      (path) =>
        `the active environment ${path} is not used at another site; ` +
        "activate one that is in the job's directory, or use --image or --place home",
    ),
  ]
}

function listed(names: readonly string[], line: (names: string) => string): string[] {
  if (names.length === 0) return []
  const more = names.length > namesShown ? ` and ${names.length - namesShown} more` : ''
  return [line(`${names.slice(0, namesShown).join(' ')}${more}`)]
}
