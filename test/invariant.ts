// Marks the checks of safety properties: that ledgers verify, that a task runs once, and that access
// is denied. The runner never repeats a file that has failed such a check.

const violations = new WeakSet<Error>()

/** Runs `check`, which may be asynchronous, and marks its error. */
export function invariant<Result>(check: () => Result): Result {
  try {
    const result = check()
    return result instanceof Promise ? (result.catch(throwMarked) as Result) : result
  } catch (error) {
    return throwMarked(error)
  }
}

export function isViolation(error: unknown): boolean {
  return error instanceof Error && (violations.has(error) || isViolation(error.cause))
}

function throwMarked(error: unknown): never {
  if (error instanceof Error) violations.add(error)
  throw error
}
