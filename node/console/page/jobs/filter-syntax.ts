// The job filter syntax, such as `align state:failed site:birch -name:test*`: parses it into query
// parameters, edits it for the menus, and builds the equivalent command.

import {
  parseStateFilter,
  stateAliases,
  stateFilters,
} from '../../../../protocol/api/state-filter.ts'
import { commandWord } from '../shared/shell-quote.ts'

const fields = ['state', 'site', 'queue', 'project', 'name', 'user'] as const
export type Field = (typeof fields)[number]

const termPattern = new RegExp(`(^|\\s)(-?)(${fields.join('|')}):("[^"]*"?|\\S*)`, 'gi')

interface ParsedFilter {
  /** Parameters of `v1/view/jobs`. `like` is the text outside any field. */
  readonly params: Readonly<Record<string, string>>
  /** Syntax error, or ''. */
  readonly error: string
}

/** Parses filter text. A field without a value is still being typed and is ignored. */
export function parseFilter(text: string): ParsedFilter {
  const asked: Record<string, string> = {}
  let error = ''
  const rest = text.replace(
    termPattern,
    (_, before: string, not: string, name: string, raw: string) => {
      const field = name.toLowerCase()
      const typed = raw.replaceAll('"', '')
      const value =
        field === 'state' ? statesLike(typed) : field === 'site' ? typed.toLowerCase() : typed
      if (value !== '') asked[not + field] = [asked[not + field], value].filter(Boolean).join()
      else if (typed !== '') error = `${not}${field}: expected ${stateFilters.join(', ')}`
      return before
    },
  )
  const like = rest.trim().replace(/\s+/g, ' ')
  return { params: { ...asked, ...(like !== '' && { like }) }, error }
}

/** Expands prefixes, such as `fa` to `failed`, so that results appear while the user types. */
function statesLike(typed: string): string {
  const parts = typed
    .toLowerCase()
    .split(',')
    .filter((part) => part !== '')
  const names = [...stateFilters, ...stateAliases]
  const states = parts.flatMap(
    (part) => parseStateFilter(part) ?? names.filter((name) => name.startsWith(part)),
  )
  return [...new Set(states)].join()
}

/** Returns the value of a field in the filter text, or ''. */
export function filterValue(text: string, field: Field): string {
  return parseFilter(text).params[field] ?? ''
}

/** Returns the filter text with a field replaced. An empty value removes the field. */
export function withFilterValue(text: string, field: Field, value: string): string {
  const rest = text.replace(termPattern, (term, _, not: string, name: string) =>
    not === '' && name.toLowerCase() === field ? '' : term,
  )
  const term = value === '' ? '' : `${field}:${/\s/.test(value) ? `"${value}"` : value}`
  return `${rest.trim()} ${term}`.trim()
}

const kinds: Readonly<Record<string, string>> = {
  open: '--open',
  failed: '--state failed',
  done: '--state done',
  cancelled: '--state cancelled',
}

/**
 * Returns the equivalent `gridnode status` command, or undefined if there is none.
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
  /** '' for all users. */
  readonly user: string
}): string | undefined {
  const part = like === '' || /[*?]/.test(like) ? like : `*${like}*`
  const given = { ...(part !== '' && { name: part }), ...asked }
  const hasTwo =
    (kind !== '' && 'state' in asked) ||
    (part !== '' && 'name' in asked) ||
    (user !== '' && 'user' in asked)
  const isExpressible = Object.entries(asked).every(
    ([name, value]) =>
      !name.startsWith('-') && !value.includes(',') && (name !== 'user' || !/[*?]/.test(value)),
  )
  if (hasTwo || !isExpressible) return undefined
  return [
    'gridnode status',
    ...(user !== '' ? [`--user ${commandWord(user)}`] : 'user' in asked ? [] : ['--all-users']),
    ...(Object.hasOwn(kinds, kind) ? [kinds[kind]] : []),
    ...Object.entries(given).map(([name, value]) => `--${name} ${commandWord(value)}`),
  ].join(' ')
}
