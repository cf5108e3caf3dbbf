// Parses the hello with which each side opens a link (links.ts).

import * as v from 'valibot'
import { clock } from '../../system/clock.ts'
import { failure } from '../failure.ts'
import type { Hello } from '../link.ts'

const helloSchema = v.object({
  incarnation: v.pipe(v.string(), v.regex(/^[0-9a-f]{16}$/)),
  opens: v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(2 ** 48)),
  clockMs: v.pipe(v.number(), v.safeInteger()),
  version: v.pipe(v.string(), v.regex(/^[\w.+-]{1,32}$/)),
})
const helloText = v.pipe(v.string(), v.parseJson(), helloSchema)

/** @throws Failure `malformed` */
export function parseHello(text: string): Hello {
  const parsed = v.safeParse(helloText, text)
  if (parsed.success) return parsed.output
  const key = v.getDotPath(parsed.issues[0])
  throw failure('malformed', `invalid hello: expected ${key ? `a valid ${key}` : 'a JSON object'}`)
}

/**
 * Returns a lower bound on how far the peer's clock is ahead; negative if it is behind. Its hello
 * was written between `sinceMs` and now.
 */
export function clockAheadMs({ clockMs }: Hello, sinceMs: number): number {
  return Math.min(0, clockMs - sinceMs) + Math.max(0, clockMs - clock.now())
}
