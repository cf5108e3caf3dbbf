// Computes the lines that text filters such as `sed -n`, `awk` and `cut` may print. The result may
// include lines that the filter drops.

import { hasOption, textAt, valuesOf, type Arguments } from './arguments.ts'
import { spend, type Lookup } from './file-lookup.ts'
import { applyOperator } from './string-operators.ts'
import { onlyValue, star, unknown, type Values } from './values.ts'

/** Returns the lines of these files, or of standard input if there are none. */
type Source = (files: readonly Values[]) => Values

export function filteredLines(
  lookup: Lookup,
  program: string,
  parsed: Arguments,
  source: Source,
): Values {
  const { operands } = parsed
  if (/^(cat|tail|sort|uniq|shuf|tac|head)$/.test(program)) {
    const count = program === 'head' && operands.length < 2 && onlyValue(valuesOf(parsed, '-n'))
    // Piped lines are a set, whose order is unknown.
    return source(operands).slice(0, (operands.length === 1 && Number(count)) || undefined)
  }
  if (program === 'tee' || (program === 'tr' && /^(\\[rn]|["' ])+$/.test(textAt(operands, 0)))) {
    return source([])
  }
  if (program === 'cut') return cut(parsed, source(operands))
  if (!/^(sed|awk|grep)$/.test(program) || hasOption(parsed, '-f', '-o', '-c', '-l'))
    return [unknown]
  const [given] = valuesOf(parsed, '-e')
  const script = given ?? textAt(operands, 0)
  const files = operands.slice(given === undefined ? 1 : 0)
  const lines = source(files)
  if (script.length > 1024 || !spend(lookup, 'pattern comparisons', lines.length)) return [unknown]
  if (program === 'grep') return lines
  if (program === 'awk') return awk(script, valuesOf(parsed, '-F')[0], lines)
  const number = /^(\d+) ?(?:p|q;d)$/.exec(script)?.[1]
  if (number !== undefined && files[0]?.length === 1 && operands.length === 2) {
    return [lines[Number(number) - 1] ?? unknown]
  }
  return sed(lookup, script, lines)
}

function column(lines: Values, between: string | RegExp, number: number): Values {
  return lines.map((line) => {
    const fields = (typeof between === 'string' ? line : line.trim()).split(between)
    return fields.at(number > 0 ? number - 1 : -1) ?? (line.includes(unknown) ? unknown : '')
  })
}

function cut(parsed: Arguments, lines: Values): Values {
  const [between = '\t'] = valuesOf(parsed, '-d')
  const [, from, dash, to] = /^(\d+)(-)?(\d+)?$/.exec(valuesOf(parsed, '-f')[0] ?? '') ?? []
  if (from === undefined) return [unknown]
  const end = dash === undefined ? Number(from) : Number(to ?? Infinity)
  return lines.map((line) =>
    line.includes(between)
      ? line
          .split(between)
          .slice(Number(from) - 1, end)
          .join(between)
      : line,
  )
}

function awk(script: string, separator: string | undefined, lines: Values): Values {
  const [, action] = /^[^{}]*(?:\{([^{}]*)\}\s*)?$/.exec(script) ?? [undefined, unknown]
  if (action === undefined) return lines
  const match = /^print(?: *\$(\d+|NF))? ?(?:; ?(?:exit;?)?)?$/.exec(action.trim())
  if (!match) return [unknown]
  const [, field = '0'] = match
  if (field === '0') return lines
  const between =
    separator === undefined || separator === ' ' ? /\s+/ : separator.replace('\\t', '\t')
  return column(lines, between, Number(field))
}

/** Handles commands that select lines, and one substitution whose expression a pattern can express. */
function sed(lookup: Lookup, script: string, lines: Values): Values {
  if (!script.startsWith('s'))
    return /^[^/]*[pdq][;} ]*$|^\/.*\/[pd]$/.test(script) ? lines : [unknown]
  const [, expression = '', replacement = '', flags, extra] = script.split(script.charAt(1))
  const body = expression.replace(/^\^|\$$/g, '')
  const isSimple =
    !/[[\]()*+?{|\\]/.test(body.replace(/\\\.|\.\*/g, '')) && !/[&\\]/.test(replacement)
  if (!isSimple || extra !== undefined || !/^g?$/.test(flags ?? '-')) return [unknown]
  const anchor = expression.startsWith('^') ? '#' : expression.endsWith('$') ? '%' : undefined
  const operator = `/${anchor ?? (flags === 'g' ? '/' : '')}`
  const pattern = body.replace(/\\\.|\.\*/g, (text) => (text === '.*' ? star : '.'))
  return lines.map((line) => applyOperator(lookup, line, { operator, pattern, replacement }))
}
