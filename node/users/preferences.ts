// Stores each user's console preferences as short named strings. They are kept at the site, because
// browser storage is lost when the console is reached through a different port.

import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { preferencesDirectory } from '../site/backup.ts'
import { replaceFile } from '../system/files.ts'

const preferencesMax = 32

type Preferences = Readonly<Record<string, string>>

const pathOf = (directory: string, user: string): string =>
  join(directory, preferencesDirectory, `${user}.json`)

/**
 * Returns a user's preferences. User names are safe as file names. An unreadable file is treated as
 * empty, so that it cannot block a login.
 */
export function readPreferences(directory: string, user: string): Preferences {
  try {
    return JSON.parse(readFileSync(pathOf(directory, user), 'utf8')) as Preferences
  } catch {
    return {}
  }
}

/** Sets a preference. An empty value deletes it. */
export function setPreference(
  directory: string,
  user: string,
  { name, value }: { readonly name: string; readonly value: string },
): Outcome<void, string> {
  const before = readPreferences(directory, user)
  if (value === (before[name] ?? '')) return ok(undefined)
  const left = Object.entries({ ...before, [name]: value }).filter(([, one]) => one !== '')
  if (left.length > preferencesMax)
    return refuse(`at most ${preferencesMax} preferences can be stored`)
  mkdirSync(join(directory, preferencesDirectory), { recursive: true, mode: 0o700 })
  replaceFile(pathOf(directory, user), JSON.stringify(Object.fromEntries(left)), 0o600)
  return ok(undefined)
}
