// Detects mistakes in a line of `.gridnodeignore`. Git accepts such lines, and they match nothing.
// Here that would send files to another site that their owner meant to exclude, so the lines are
// rejected. Each check allows an escape for names that really contain such characters.

import { existsSync } from 'node:fs'
import { join } from 'node:path'

interface Line {
  /** The pattern without a leading `!`. */
  readonly body: string
  /** `body` with escapes and bracket expressions masked by `_`. */
  readonly plain: string
  /** The directory that contains the ignore file. */
  readonly directory: string
  /** Formats a corrected body as a quoted line. */
  readonly fixed: (body: string) => string
}

const patternCharactersMax = 4_096
const classNames = 'alnum|alpha|blank|cntrl|digit|graph|lower|print|punct|space|upper|xdigit'
const escapeOrBrackets = new RegExp(
  String.raw`\\.|\[[!^]?\]?(?:\[:(?:${classNames}):\]|\\.|(?!\[:\w+:\])[^\]\\])*\]`,
  'gs',
)

/** Describes the problem in a trimmed line and its fix. Returns undefined for a valid line. */
export function mistakeIn(pattern: string, directory: string): string | undefined {
  if (pattern.length > patternCharactersMax) {
    return `the pattern exceeds ${patternCharactersMax} characters`
  }
  const negation = pattern.startsWith('!') ? '!' : ''
  const body = pattern.slice(negation.length)
  const line: Line = {
    body,
    plain: body.replaceAll(escapeOrBrackets, (found) =>
      /^\[[!^]?\]$/.test(found) ? found : '_'.repeat(found.length),
    ),
    directory,
    fixed: (other) => `'${negation}${other}'`,
  }
  return (
    badCharacter(line) ??
    trailingComment(line) ??
    quotes(line) ??
    braces(line) ??
    severalPatterns(line) ??
    backslash(line) ??
    brackets(line) ??
    badPath(line)
  )
}

function badCharacter({ body }: Line): string | undefined {
  if (body.includes('\ufffd')) return 'the line is not valid UTF-8; save the file as UTF-8'
  const found = /[\p{Cc}\u200b\u2060\ufeff]/u.exec(body.replaceAll(/[\r\t]/g, ''))?.[0]
  if (found === undefined) return undefined
  const code = found.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')
  return `the line contains the invisible character U+${code}; remove it`
}

function trailingComment({ body, plain, fixed }: Line): string | undefined {
  const at = plain.search(/\s#/)
  if (at >= 0) {
    return (
      `a comment must be on its own line; write ${fixed(body.slice(0, at).trimEnd())}, or \\# ` +
      'for a # in a name'
    )
  }
  return body.includes('\t') ? 'the line contains a tab; write one pattern per line' : undefined
}

function quotes({ body, plain, fixed }: Line): string | undefined {
  if (!/(^|\/)["'`\u201c\u201e\u2018].*["'`\u201d\u201c\u2019](\/|\*|$)/.test(plain))
    return undefined
  return (
    'quotes are matched literally, and spaces need no quoting; write ' +
    `${fixed(body.replaceAll(/["'`\u201c\u201e\u201d\u2018\u2019]/g, ''))}, or a backslash before a quote in a name`
  )
}

function braces({ body, plain, fixed }: Line): string | undefined {
  const found = /\{[^{}]*(?:,|\.\.)[^{}]*\}/.exec(plain)
  if (!found) return undefined
  const [before, after] = [body.slice(0, found.index), body.slice(found.index + found[0].length)]
  const choices = body.slice(before.length + 1, body.length - after.length - 1).split(',')
  const lines = choices.slice(0, 4).map((choice) => fixed(before + choice.trim() + after))
  const example = choices.length > 1 && !/[{}]/.test(before + after) ? ` (${lines.join(', ')})` : ''
  return `braces are not expanded; write one pattern per line${example}, or \\{ for a { in a name`
}

function severalPatterns({ plain }: Line): string | undefined {
  if (!/\*\.\w+(?:[,;|]?\s|[,;|]\*|[,;]$)/.test(plain)) return undefined
  return (
    'this looks like a list; write one pattern per line, or a backslash before a space or ' +
    'comma in a name'
  )
}

function backslash({ body, plain, directory, fixed }: Line): string | undefined {
  const separates = [...body.matchAll(/\\(.)/gs)].some(
    ({ 1: next = '', index }) =>
      /[\p{L}\p{N}_]/u.test(next) ||
      (/[.*\\]/.test(next) &&
        /[^/]$/.test(body.slice(0, index)) &&
        existsSync(`${join(directory, body.slice(0, index))}/`)),
  )
  if (!separates && !plain.endsWith('\\')) return undefined
  return `directories are separated by /, not by \\; write ${fixed(body.replaceAll(/\\+/g, '/'))}`
}

function brackets({ body, plain }: Line): string | undefined {
  const unknown = new RegExp(String.raw`\[:(?!(?:${classNames}):)\w+:\]`).exec(body)?.[0]
  if (unknown) return `${unknown} is not a character class; use one such as [:digit:] or [:alpha:]`
  return plain.includes('[') ? 'unclosed [; add the ], or write \\[ for a [ in a name' : undefined
}

function badPath({ body, plain, directory, fixed }: Line): string | undefined {
  if (/^\/*$/.test(body)) return 'the line contains no path; write * for all files, or remove it'
  if (/^\s/.test(plain)) return `a space follows the !; write ${fixed(body.trimStart())}`
  const relative = 'patterns are relative to the directory of this file'
  if (/^~\/|\$\{\w+\}|^\$(HOME|PWD|SCRATCH|WORK)\b|(^|\/)\$USER\b/.test(plain)) {
    return `~ and variables are not expanded, and ${relative}; use a relative path`
  }
  if (body.startsWith(`${directory}/`) && !existsSync(join(directory, directory))) {
    return `${relative}; write ${fixed(body.slice(directory.length))}`
  }
  const names = body.replace(/^\//, '').replace(/\/$/, '').split('/')
  if (names.includes('..'))
    return `${relative} and cannot contain '..'; use a path below that directory`
  if (!names.includes('.') && !names.includes('')) return undefined
  const rest = names.filter((name) => name !== '.' && name !== '').join('/') || '*'
  const [start, end] = [/^\.?\//.test(body) ? '/' : '', body.endsWith('/') ? '/' : '']
  return (
    `a pattern with ${names.includes('.') ? "'.' as a name" : '//'} matches nothing; ` +
    `write ${fixed(start + rest + end)}`
  )
}
