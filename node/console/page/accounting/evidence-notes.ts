// Extracts the signed notes from a proof of misbehavior and compares them.

interface SignedText {
  /** Role of the text in the proof, such as `first`. */
  readonly name: string
  readonly text: string
}

/** @param document a proof as encoded by protocol/rules/ledger/evidence.ts */
export function signedTexts(document: string): readonly SignedText[] {
  const { kind: _, ...parts } = JSON.parse(document) as Readonly<Record<string, unknown>>
  return Object.entries(parts).map(([name, part]) => {
    if (typeof part === 'string') return { name, text: part }
    const { leaf, proof } = part as { readonly leaf: string; readonly proof: string }
    return { name, text: `${leaf}\n${proof}` }
  })
}

export interface Difference {
  readonly field: string
  readonly first: string
  readonly second: string
}

/** Returns the fields in which two statements differ, or none if a text is not a statement. */
export function differences(first: string, second: string): readonly Difference[] {
  const [one, two] = [first, second].map(bodyOf)
  if (!one || !two) return []
  return [...new Set([...Object.keys(one), ...Object.keys(two)])].toSorted().flatMap((field) => {
    const [left, right] = [one, two].map((body) => formatValue(body[field]))
    return left === right ? [] : [{ field, first: left!, second: right! }]
  })
}

const formatValue = (value: unknown): string =>
  value === undefined ? '' : typeof value === 'string' ? value : JSON.stringify(value)

/** Parses the body of a statement, which is its second line. */
function bodyOf(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const body: unknown = JSON.parse(text.split('\n')[1] ?? '')
    return typeof body === 'object' && body !== null ? { ...body } : undefined
  } catch {
    return undefined
  }
}
