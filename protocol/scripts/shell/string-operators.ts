// Applies the string operators of parameter expansion, such as `${X%.txt}` and `${X/a/b}`.

import { spend, spendSteps, type Lookup } from './file-lookup.ts'
import { compilePattern, isFixed, matchEnds, unknown, type Pattern } from './values.ts'

export interface Operation {
  readonly operator: string
  readonly pattern: string
  readonly replacement: string
}

export function applyOperator(lookup: Lookup, value: string, operation: Operation): string {
  const { operator, replacement } = operation
  if (value === unknown) return value
  if (operator === ':') return substring(value, operation.pattern)
  if (operator === '^^') return value.toUpperCase()
  if (operator === ',,') return value.toLowerCase()
  if (operator === '^') return value.charAt(0).toUpperCase() + value.slice(1)
  if (operator === ',') return value.charAt(0).toLowerCase() + value.slice(1)
  const passes = operator === '/' || operator === '//' ? value.length : 1
  const steps = passes * value.length * operation.pattern.length
  const cost = Math.ceil(steps / 4096)
  if (!spendSteps(lookup, steps)) return unknown
  if (operator === '@' || !spend(lookup, 'pattern comparisons', cost)) return unknown
  const pattern = compilePattern(operation.pattern)
  if (operator === '/' || operator === '//') return replaced(value, pattern, operation)
  const isAtStart = operator.includes('#')
  const lengths = isAtStart
    ? matchEnds(pattern, value)
    : matchEnds(pattern.toReversed(), value.split('').toReversed().join(''))
  const length = lengths.at(operator.length === 1 ? 0 : -1)
  if (length === undefined) return value
  return isAtStart
    ? replacement + value.slice(length)
    : value.slice(0, value.length - length) + replacement
}

function replaced(value: string, pattern: Pattern, { operator, replacement }: Operation): string {
  let result = ''
  for (let at = 0; at < value.length;) {
    const end = matchEnds(pattern, value, at).at(-1) ?? at
    if (end > at && operator === '/') return result + replacement + value.slice(end)
    result += end > at ? replacement : value.charAt(at)
    at = Math.max(end, at + 1)
  }
  return result
}

function substring(value: string, range: string): string {
  const [, offset, length] = /^ *\(?(-?\d+|)\)?(?:: *(-?\d+))?$/.exec(range.slice(0, 40)) ?? []
  if (offset === undefined || !isFixed(value)) return unknown
  const rest = value.slice(Number(offset))
  return length === undefined ? rest : rest.slice(0, Number(length))
}
