// [VAR-14] Finds the settings of the submitter's session that a plain run would have, and that no
// task can get: a sandbox sets TMPDIR itself, and a shell's options would apply to the host's scripts.

import { isAbsolute } from 'node:path'
import { isInside, systemDirectories } from '../../../protocol/rules/jobs/roots.ts'
import { resolveLinks } from '../local-paths.ts'
import type { Obstacle } from '../share/share-draft.ts'
import { jobUses } from '../software/home-setup/added-uses.ts'
import { linesOf, type HomeSetup, type SetupRequest } from '../software/home-setup/home-setup.ts'

export interface SessionSettings {
  readonly obstacles: readonly Obstacle[]
  /** The shared directory in TMPDIR, if the job's programs get the host's instead. */
  readonly temporary?: string
}

/** macOS has its temporary directories in /var/folders. */
const localDirectories = /^(\/private)?((\/var)?\/tmp|\/var\/folders)(\/|$)/
/** A script has these options anyway, or they concern only a terminal. */
const usualOptions =
  /^(braceexpand|hashall|interactive-comments|emacs|vi|histexpand|history|ignoreeof|monitor|notify|)$/

/** Returns whether files in a temporary directory outlast a job, and other nodes may see them. */
export function isSharedTemporary(value: string | undefined, directory: string): value is string {
  if (value === undefined || !isAbsolute(value)) return false
  const { real } = resolveLinks(value)
  return isInside(real, directory) || !(localDirectories.test(real) || systemDirectories.test(real))
}

export function sessionSettings(
  work: Omit<SetupRequest, 'scheduler'>,
  { replacesTemporary }: HomeSetup,
): SessionSettings {
  const { env, options, inheritsEnvironment, directory } = work
  const valueOf = (name: string): string | undefined =>
    inheritsEnvironment || options.environment?.some((one) => one.name === name)
      ? env[name]
      : undefined
  const cause = { code: 'unsent_file' } as const
  const hasOptions = valueOf('SHELLOPTS')
    ?.split(':')
    .some((one) => !usualOptions.test(one))
  const exported = hasOptions ? 'SHELLOPTS' : valueOf('BASHOPTS') && 'BASHOPTS'
  const obstacles: Obstacle[] = []
  if (exported) {
    const advice = `run 'export -n ${exported}', and set the options in the script`
    obstacles.push({ text: `your shell exports ${exported}, which is not sent`, advice, cause })
  }
  const temporary = valueOf('TMPDIR')
  if (replacesTemporary || !isSharedTemporary(temporary, directory)) return { obstacles }
  const uses = jobUses({ ...work, lines: linesOf(work) })
  const origin = uses.variables.get('TMPDIR')
  if (origin) {
    const text = `it uses $TMPDIR, whose value ${temporary} is not sent`
    obstacles.push({ text, advice: 'export TMPDIR in the script', origin, cause })
  }
  return { obstacles, ...(uses.isInherited('TMPDIR') && { temporary }) }
}
