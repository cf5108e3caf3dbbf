// Splits TypeScript source into code, comments, strings, templates and regular expressions without
// a parser, so that the rules of tidy.test.ts apply only to code. Positions are preserved: masked
// text becomes spaces, and line breaks remain. The preceding token disambiguates a slash. In a .tsx
// file, JSX text and quoted attribute values are pieces too.

export type PieceKind = 'comment' | 'string' | 'template' | 'regex' | 'jsx'

export interface Piece {
  readonly kind: PieceKind
  readonly start: number
  /** One past the last character. */
  readonly end: number
}

export interface Import {
  readonly specifier: string
  readonly line: number
  /** Whether it is an `import(…)`, which loads only when it is executed. */
  readonly dynamic: boolean
}

/** Returns the non-code pieces in order. The `${…}` of a template is code between two pieces. */
export function pieces(source: string, path = ''): Piece[] {
  const hasJsx = path.endsWith('.tsx')
  const found: Piece[] = []
  const braces: ('block' | 'template' | 'tag' | 'children')[] = []
  let last = ''
  let at = 0
  const take = (kind: PieceKind, end: number): void => {
    found.push({ kind, start: at, end })
    if (kind !== 'comment') last = kind === 'template' ? '`' : '"'
    at = end
  }
  while (at < source.length) {
    const char = source[at] ?? ''
    const next = source[at + 1]
    const context = braces.at(-1)
    if (context === 'children' && char !== '<' && char !== '{') {
      take('jsx', at + source.slice(at).search(/[<{]|$/))
    } else if (context === 'children' && char === '<' && next === '/') {
      braces.pop()
      at = orEnd(source, source.indexOf('>', at)) + 1
      last = ')'
    } else if (
      hasJsx &&
      char === '<' &&
      (context === 'children' || opensElement(source, at, last))
    ) {
      braces.push('tag')
      at += 1
    } else if (context === 'tag' && (char === '>' || (char === '/' && next === '>'))) {
      braces.pop()
      if (char === '>') braces.push('children')
      at += char === '>' ? 1 : 2
      last = ')'
    } else if (context === 'tag' && (char === '"' || char === "'")) {
      take('jsx', orEnd(source, source.indexOf(char, at + 1)) + 1)
    } else if (char === '/' && next === '/')
      take('comment', orEnd(source, source.indexOf('\n', at)))
    else if (at === 0 && char === '#' && next === '!') take('comment', source.indexOf('\n'))
    else if (char === '/' && next === '*') take('comment', blockEnd(source, at))
    else if (char === "'" || char === '"') take('string', stringEnd(source, at))
    else if (char === '/' && regexMayFollow(last)) take('regex', regexEnd(source, at))
    else if (char === '`' || (char === '}' && braces.at(-1) === 'template')) {
      if (char === '}') braces.pop()
      const end = templateEnd(source, at + 1)
      if (source[end - 1] === '{') braces.push('template')
      take('template', end)
      if (source[end - 1] === '{') last = '{'
    } else {
      if (char === '{') braces.push('block')
      if (char === '}') braces.pop()
      const word = /[\w$]+/y
      word.lastIndex = at
      const token = word.exec(source)?.[0] ?? char
      if (/\S/.test(token)) last = token
      at += token.length
    }
  }
  return found
}

/**
 * Returns the source with every piece of these kinds blanked. Quotes remain, but not their content.
 */
export function masked(source: string, kinds: readonly PieceKind[], path = ''): string {
  let result = ''
  let at = 0
  for (const piece of pieces(source, path)) {
    if (!kinds.includes(piece.kind)) continue
    const inner = piece.kind === 'comment' || piece.kind === 'jsx' ? 0 : 1
    const text = source.slice(piece.start + inner, piece.end - inner)
    result += source.slice(at, piece.start + inner) + text.replace(/[^\n]/g, ' ')
    at = Math.max(piece.start + inner, piece.end - inner)
  }
  return result + source.slice(at)
}

/** Returns only the code: all other pieces are blank. */
export function codeOf(source: string, path = ''): string {
  return masked(source, ['comment', 'string', 'template', 'regex', 'jsx'], path)
}

const importForms = [
  /(?<![.\w$])import\s+(?:[\w$*{}\s,]+?\s*from\s*)?(['"])/g,
  /(?<![.\w$])export\s+(?:type\s+)?(?:\*(?:\s+as\s+[\w$]+)?|\{[\w$\s,]*\})\s*from\s*(['"])/g,
  /(?<![.\w$])(?:import|require)\s*\(\s*(['"`])/g,
]

/** Returns every module that the source refers to: imports, re-exports and `import()`. */
export function importsOf(source: string, path = ''): Import[] {
  const code = codeOf(source, path)
  return importForms
    .flatMap((form, index) =>
      [...code.matchAll(form)].map((match) => {
        const start = match.index + match[0].length
        const end = code.indexOf(match[1] ?? "'", start)
        return {
          specifier: source.slice(start, end),
          line: lineAt(source, match.index),
          dynamic: index === 2,
        }
      }),
    )
    .toSorted((left, right) => left.line - right.line)
}

export function lineAt(source: string, position: number): number {
  return source.slice(0, position).split('\n').length
}

function orEnd(source: string, position: number): number {
  return position < 0 ? source.length : position
}

function blockEnd(source: string, at: number): number {
  const end = source.indexOf('*/', at + 2)
  return end < 0 ? source.length : end + 2
}

function stringEnd(source: string, at: number): number {
  const quote = source[at]
  for (let end = at + 1; end < source.length; end += 1) {
    if (source[end] === '\\') end += 1
    else if (source[end] === quote) return end + 1
    else if (source[end] === '\n') return end
  }
  return source.length
}

/** Scans up to and including the closing backtick, or the `${` that starts code. */
function templateEnd(source: string, at: number): number {
  for (let end = at; end < source.length; end += 1) {
    if (source[end] === '\\') end += 1
    else if (source[end] === '`') return end + 1
    else if (source[end] === '$' && source[end + 1] === '{') return end + 2
  }
  return source.length
}

function regexEnd(source: string, at: number): number {
  let inClass = false
  for (let end = at + 1; end < source.length; end += 1) {
    const char = source[end]
    if (char === '\\') end += 1
    else if (char === '[') inClass = true
    else if (char === ']') inClass = false
    else if (char === '\n') return at + 1
    else if (char === '/' && !inClass) {
      const flags = /[a-z]*/y
      flags.lastIndex = end + 1
      return end + 1 + (flags.exec(source)?.[0].length ?? 0)
    }
  }
  return at + 1
}

/** After a value, `<` is a comparison or a type argument. `<T,>` and `<T extends` are generics. */
function opensElement(source: string, at: number, last: string): boolean {
  const start = /<(>|[A-Za-z][\w.-]*(?![\w.-]|,| extends ))/y
  start.lastIndex = at
  return regexMayFollow(last) && source[at - 1] !== '<' && start.test(source)
}

const beforeRegex = new Set([
  'return',
  'typeof',
  'case',
  'in',
  'of',
  'delete',
  'void',
  'throw',
  'new',
  'else',
  'do',
  'yield',
  'await',
  'default',
  '',
])

/** After a value, a slash is a division. Otherwise it starts a regular expression. */
function regexMayFollow(last: string): boolean {
  return beforeRegex.has(last) || !/^[\w$)\]"'`]/.test(last)
}
