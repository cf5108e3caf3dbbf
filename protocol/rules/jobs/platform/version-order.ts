// Compares strings as versions [REQ-5]. Runs of digits compare numerically, and everything else by
// character: "2.6.5" < "2.6.32", "gcc-9" < "gcc-12". A prefix sorts first ("1.2" < "1.2.1"), except
// that `~` sorts before the end of the string, as in Debian ("1.0~rc1" < "1.0").

import { compareBytes } from '../../../base/ids.ts'

/**
 * Returns a negative number if `left` sorts first, and 0 only if both differ just in leading zeros.
 */
export function compareVersions(left: string, right: string): number {
  const [a, b] = [partsOf(left), partsOf(right)]
  for (let at = 0; at < Math.max(a.length, b.length); at++) {
    const [x = '', y = ''] = [a[at], b[at]]
    if (x.startsWith('~') !== y.startsWith('~')) return x.startsWith('~') ? -1 : 1
    const order = isNumber(x) && isNumber(y) ? compareNumbers(x, y) : compareBytes(x, y)
    if (order !== 0) return order
  }
  return 0
}

function partsOf(text: string): readonly string[] {
  return text.match(/[0-9]+|~|[^0-9~]+/g) ?? []
}

function isNumber(part: string): boolean {
  return /^[0-9]/.test(part)
}

/** Compares decimal numbers of any length. */
function compareNumbers(left: string, right: string): number {
  const [a, b] = [left.replace(/^0+/, ''), right.replace(/^0+/, '')]
  return a.length - b.length || compareBytes(a, b)
}
