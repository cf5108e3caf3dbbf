// Maps the keys of a TOML text to line numbers, for error messages. A real parser has already
// accepted the text, so this only has to find keys in valid TOML: tables, arrays of tables, dotted
// and quoted keys, and multi-line values. Keys in an inline table map to the line of their
// statement.

interface TomlLines {
  /**
   * Returns the 1-based line of the key or of its nearest ancestor in the text, or 1 if there is
   * none.
   */
  lineOf(path: readonly string[]): number
}

/**
 * Exceeds the depth of any config key. Limited because the index grows quadratically with a key's
 * depth.
 */
const keyPartsMax = 8

export function tomlLines(text: string): TomlLines {
  const lines = new Map<string, number>()
  const note = (path: readonly string[], line: number): void => {
    for (let length = 1; length <= path.length; length++) {
      const key = JSON.stringify(path.slice(0, length))
      if (!lines.has(key)) lines.set(key, line)
    }
  }
  let table: string[] = []
  for (const statement of statements(text)) {
    const header = /^\[\[?(.*?)\]?\]\s*(#.*)?$/s.exec(statement.text)
    if (header && !isAssignment(statement.text)) {
      table = keyPath(header[1] ?? '')
      note(table, statement.line)
      lines.set(JSON.stringify(table), statement.line)
    } else {
      note([...table, ...keyPath(statement.text)], statement.line)
    }
  }
  return {
    lineOf(path) {
      for (let length = path.length; length > 0; length--) {
        const line = lines.get(JSON.stringify(path.slice(0, length)))
        if (line !== undefined) return line
      }
      return 1
    },
  }
}

/** Returns the header or assignment that starts on a line. */
export function statementAt(text: string, line: number): string {
  return [...statements(text)].find((one) => one.line === line)?.text ?? ''
}

/** Returns the table headers `[a.b]` in order. `isEmpty` means that no key follows the header. */
export function headersOf(
  text: string,
): readonly { readonly name: string; readonly line: number; readonly isEmpty: boolean }[] {
  const all = [...statements(text)]
  return all.flatMap(({ line, text: statement }, at) => {
    const [, name] = /^\[([^[\]]+)\]\s*(?:#.*)?$/.exec(statement) ?? []
    const next = all[at + 1]
    return name === undefined
      ? []
      : [{ name: name.trim(), line, isEmpty: !next || !isAssignment(next.text) }]
  })
}

/**
 * Quotes the dates of the keys `start` and `end`, because the parser would silently read an unquoted
 * February 30 as March 2. The text may be invalid.
 */
export function withQuotedDates(text: string): string {
  const token =
    /[#"']|(?<=\b(?:start|end)["']?[ \t]{0,80}=[ \t]{0,80})\d{4}-\d\d-\d\d(?![\w:]| \d)/g
  if (!/=[ \t]*\d{4}-/.test(text)) return text
  let [quoted, from] = ['', 0]
  for (let found = token.exec(text); found; found = token.exec(text)) {
    const { 0: word, index } = found
    if (word === '#') token.lastIndex = until(text, index, '\n')
    else if (word.length === 1) token.lastIndex = stringEnd(text, index)
    else [quoted, from] = [`${quoted}${text.slice(from, index)}"${word}"`, token.lastIndex]
  }
  return quoted + text.slice(from)
}

function isAssignment(text: string): boolean {
  return !text.startsWith('[')
}

/** Parses the dotted key at the start of `text`, with bare, "basic" or 'literal' parts. */
function keyPath(text: string): string[] {
  const path: string[] = []
  let rest = text.trimStart()
  for (;;) {
    const part = /^(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([A-Za-z0-9_-]+))\s*/.exec(rest)
    if (!part) return path
    path.push(part[1] !== undefined ? unescape(part[1]) : (part[2] ?? part[3] ?? ''))
    rest = rest.slice(part[0].length)
    if (!rest.startsWith('.') || path.length === keyPartsMax) return path
    rest = rest.slice(1).trimStart()
  }
}

function unescape(quoted: string): string {
  try {
    return String(JSON.parse(`"${quoted}"`))
  } catch {
    return quoted
  }
}

interface Statement {
  readonly line: number
  readonly text: string
}

/**
 * Yields headers and assignments with their first line number, skipping comments and blank lines.
 */
function* statements(text: string): Iterable<Statement> {
  let line = 1
  let at = 0
  while (at < text.length) {
    const end = statementEnd(text, at)
    const piece = text.slice(at, end)
    const trimmed = piece.trim()
    if (trimmed !== '' && !trimmed.startsWith('#')) yield { line, text: trimmed }
    line += piece.split('\n').length
    at = end + 1
  }
}

/**
 * Finds the newline that ends the statement at `from`, ignoring those within strings, arrays and
 * inline tables.
 */
function statementEnd(text: string, from: number): number {
  let depth = 0
  let at = from
  while (at < text.length) {
    const char = text[at]
    if (char === '#') at = until(text, at, '\n') - 1
    else if (char === '"' || char === "'") at = stringEnd(text, at) - 1
    else if (char === '[' || char === '{') depth++
    else if (char === ']' || char === '}') depth--
    else if (char === '\n' && depth <= 0) return at
    at++
  }
  return text.length
}

function until(text: string, from: number, what: string): number {
  const found = text.indexOf(what, from)
  return found < 0 ? text.length : found
}

/** Returns the position just after the string that starts at `from`. */
function stringEnd(text: string, from: number): number {
  const quote = text[from]!
  const fence = text.startsWith(quote.repeat(3), from) ? quote.repeat(3) : quote
  let at = from + fence.length
  while (at < text.length) {
    if (quote === '"' && text[at] === '\\') at += 2
    else if (text.startsWith(fence, at)) {
      at += fence.length
      // The content of a multi-line string may end with one or two quotes.
      while (fence.length === 3 && text[at] === quote) at++
      return at
    } else at++
  }
  return text.length
}
