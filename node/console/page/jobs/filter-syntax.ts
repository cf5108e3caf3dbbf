// The words by which one looks for jobs, such as `align state:failed site:birch -name:test*`: what
// they ask the site, how a menu changes them, and the command that lists the same.

import type { JobStateName } from '../../../http/api/jobs.ts'
import { commandWord } from '../shared/shell-quote.ts'

/** Those of `jobStates`. */
export const states = [
  'waiting',
  'held',
  'auctioning',
  'active',
  'done',
  'failed',
  'cancelled',
  'expired',
] as const satisfies readonly JobStateName[]
const fields = ['state', 'site', 'queue', 'project', 'name', 'user'] as const
export type Field = (typeof fields)[number]

const words = new RegExp(`(^|\\s)(-?)(${fields.join('|')}):("[^"]*"?|\\S*)`, 'gi')

interface Read {
  /** Parameters of `v1/view/jobs`: `like` is what belongs to no field. */
  readonly asked: Readonly<Record<string, string>>
  /** What is not understood. */
  readonly wrong: string
}

/** A field without a value is still being typed, and asks nothing. */
export function readWords(text: string): Read {
  const asked: Record<string, string> = {}
  let wrong = ''
  const rest = text.replace(words, (_, before: string, not: string, name: string, said: string) => {
    const field = name.toLowerCase()
    const typed = said.replaceAll('"', '')
    const value =
      field === 'state' ? statesLike(typed) : field === 'site' ? typed.toLowerCase() : typed
    if (value !== '') asked[not + field] = [asked[not + field], value].filter(Boolean).join()
    else if (typed !== '') wrong = `${not}${field}: expected ${states.join(', ')}`
    return before
  })
  const like = rest.trim().replace(/\s+/g, ' ')
  return { asked: { ...asked, ...(like !== '' && { like }) }, wrong }
}

/** `fa` is `failed`, so that one sees something while one types. */
function statesLike(typed: string): string {
  const parts = typed
    .toLowerCase()
    .split(',')
    .filter((part) => part !== '')
  return states.filter((state) => parts.some((part) => state.startsWith(part))).join()
}

/** What stands in the text for a field; '' when nothing does. */
export function wordOf(text: string, field: Field): string {
  return readWords(text).asked[field] ?? ''
}

/** The text with another value for a field; '' takes it out. */
export function withWord(text: string, field: Field, value: string): string {
  const rest = text.replace(words, (word, _, not: string, name: string) =>
    not === '' && name.toLowerCase() === field ? '' : word,
  )
  const word = value === '' ? '' : `${field}:${/\s/.test(value) ? `"${value}"` : value}`
  return `${rest.trim()} ${word}`.trim()
}

const kinds: Readonly<Record<string, string>> = {
  open: '--open',
  failed: '--state failed',
  done: '--state done',
  cancelled: '--state cancelled',
}

/**
 * Undefined when no command chooses the same.
 *
 * @param asked parameters of `v1/view/jobs`
 */
export function listCommand({
  kind,
  asked: { like = '', ...asked },
  user,
}: {
  readonly kind: string
  readonly asked: Readonly<Record<string, string>>
  /** '' for everybody. */
  readonly user: string
}): string | undefined {
  const part = like === '' || /[*?]/.test(like) ? like : `*${like}*`
  const given = { ...(part !== '' && { name: part }), ...asked }
  const hasTwo =
    (kind !== '' && 'state' in asked) ||
    (part !== '' && 'name' in asked) ||
    (user !== '' && 'user' in asked)
  const isSaid = Object.entries(asked).every(
    ([name, value]) =>
      !name.startsWith('-') && !value.includes(',') && (name !== 'user' || !/[*?]/.test(value)),
  )
  if (hasTwo || !isSaid) return undefined
  return [
    'gridnode status',
    ...(user !== '' ? [`--user ${commandWord(user)}`] : 'user' in asked ? [] : ['--all-users']),
    ...(Object.hasOwn(kinds, kind) ? [kinds[kind]] : []),
    ...Object.entries(given).map(([name, value]) => `--${name} ${commandWord(value)}`),
  ].join(' ')
}
