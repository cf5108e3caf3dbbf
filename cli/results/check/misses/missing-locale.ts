// [MISS-3] Decides whether a task has sought a locale that its host lacks. Nearly every program
// loads the locale, and silently uses `C` without it.

import { execFileSync } from 'node:child_process'
import { attempt } from '../../../submit/local-paths.ts'
import { localeDirectory } from '../../../submit/share/sent-locale.ts'
import type { TaskView } from './task-view.ts'

const examinedMax = 256

let installed: readonly string[] | undefined

/** Returns the locale as a path below `localeDirectory`, which need not exist. */
export function missingLocale(view: TaskView): string | undefined {
  const missing = [...view.pathsOf('missing')].filter((one) =>
    one.startsWith(`${localeDirectory}/`),
  )
  const names = new Set(missing.map((path) => path.split('/')[4]!))
  const name = [...names].slice(0, examinedMax).find((one) => {
    // [MISS-4] A remembered miss has no category.
    if (missing.includes(`${localeDirectory}/${one}`)) return isInstalled(one)
    // The C library tries the bare language last.
    const language = one.split(/[_.@]/)[0]!
    return one !== language && names.has(language) && isInstalled(one)
  })
  return name && `${localeDirectory}/${name}`
}

/** The locales in the archive have no files. If they cannot be listed, each may be installed. */
function isInstalled(name: string): boolean {
  const normalized = (text: string): string => text.toLowerCase().replaceAll('-', '')
  if (!/[_.]/.test(name)) return false
  installed ??= attempt(() =>
    normalized(
      execFileSync('/usr/bin/locale', ['-a'], { encoding: 'utf8', timeout: 10_000, stdio: 'pipe' }),
    ).split('\n'),
  )
  return installed?.includes(normalized(name)) ?? true
}
