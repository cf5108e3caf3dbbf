// Provides the assertions that all fuzz targets use.

/** An invariant that an input has violated. */
export class Breach extends Error {
  override readonly name = 'Breach'
}

export function requireThat(condition: boolean, what: string): asserts condition {
  if (!condition) throw new Breach(what)
}

export function same(again: string | Uint8Array | undefined, input: string | Uint8Array): void {
  const left = typeof again === 'string' ? again : again && Buffer.from(again).toString('latin1')
  const right = typeof input === 'string' ? input : Buffer.from(input).toString('latin1')
  if (left === right) return
  const both = `${left?.slice(0, 300)}\n${right.slice(0, 300)}`
  throw new Breach(`accepted, but its own text is another:\n${both}`)
}

/** Asserts that `work` throws only errors of this kind. */
export function onlyThrows<T>(
  work: () => T,
  isExpected: (error: unknown) => boolean,
): T | undefined {
  try {
    return work()
  } catch (error) {
    if (isExpected(error)) return undefined
    throw error
  }
}

export function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined
}
