// What a proof of a lie consists of: the texts that the accused has signed, and where they differ.

export interface SignedText {
  /** Its part in the proof, such as `first`. */
  readonly name: string
  readonly text: string
}

/** `document`: as protocol/rules/ledger/evidence.ts encodes it. */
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

/** Fields that two statements say differently; none for texts of another form. */
export function differences(first: string, second: string): readonly Difference[] {
  const [one, two] = [first, second].map(bodyOf)
  if (!one || !two) return []
  return [...new Set([...Object.keys(one), ...Object.keys(two)])].toSorted().flatMap((field) => {
    const [left, right] = [one, two].map((body) => wordsOf(body[field]))
    return left === right ? [] : [{ field, first: left!, second: right! }]
  })
}

const wordsOf = (value: unknown): string =>
  value === undefined ? '' : typeof value === 'string' ? value : JSON.stringify(value)

/** The second line of a statement. */
function bodyOf(text: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const body: unknown = JSON.parse(text.split('\n')[1] ?? '')
    return typeof body === 'object' && body !== null ? { ...body } : undefined
  } catch {
    return undefined
  }
}
