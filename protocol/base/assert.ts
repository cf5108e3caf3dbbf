// Assertions that detect internal bugs; they are always enabled. A broken invariant stops the
// process, and a restart recovers. External input is never asserted: it is validated and rejected.

class BrokenInvariant extends Error {
  override name = 'BrokenInvariant'
}

/** Stops the process if `condition` is false; `message` names the invariant. */
export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new BrokenInvariant(message)
}

/** Marks the default branch of an exhaustive switch, so that a new case fails type checking. */
export function unreachable(value: never): never {
  throw new BrokenInvariant(`unreachable case: ${JSON.stringify(value)}`)
}
