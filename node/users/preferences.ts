// How people want the web console to look: small texts by name. They lie at the site, because a
// browser forgets what it keeps when the console comes to it by another port.

import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ok, refuse, type Outcome } from '../../protocol/base/outcome.ts'
import { choicesDirectory } from '../site/backup.ts'
import { replaceFile } from '../system/files.ts'

const choicesMax = 32

export type Choices = Readonly<Record<string, string>>

const pathOf = (directory: string, user: string): string =>
  join(directory, choicesDirectory, `${user}.json`)

/** Of a user's name, which is a plain word. A file that cannot be read keeps nobody out. */
export function choicesOf(directory: string, user: string): Choices {
  try {
    return JSON.parse(readFileSync(pathOf(directory, user), 'utf8')) as Choices
  } catch {
    return {}
  }
}

/** An empty value takes the choice back. */
export function choose(
  directory: string,
  user: string,
  { name, value }: { readonly name: string; readonly value: string },
): Outcome<void, string> {
  const before = choicesOf(directory, user)
  if (value === (before[name] ?? '')) return ok(undefined)
  const left = Object.entries({ ...before, [name]: value }).filter(([, one]) => one !== '')
  if (left.length > choicesMax) return refuse(`there is room for ${choicesMax} choices`)
  mkdirSync(join(directory, choicesDirectory), { recursive: true, mode: 0o700 })
  replaceFile(pathOf(directory, user), JSON.stringify(Object.fromEntries(left)), 0o600)
  return ok(undefined)
}
