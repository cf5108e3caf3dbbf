// Generates XML, and HTML that is also well-formed XML. A document is a tree of plain values, which
// only `render` serializes.
//
// Invariants: all text and attribute values are escaped here and nowhere else. Characters that are
// invalid in XML and bidirectional control characters are replaced. Element and attribute names
// come from our own code and are validated.

import { printable } from '../base/printable.ts'

export interface MarkupElement {
  readonly name: string
  readonly attributes: Readonly<Record<string, string>>
  readonly children: readonly Markup[]
}

export type Markup = string | MarkupElement

export function element(
  name: string,
  attributes: Readonly<Record<string, string | number | undefined>>,
  ...children: readonly (Markup | undefined)[]
): MarkupElement {
  const defined: Record<string, string> = {}
  for (const [key, value] of Object.entries(attributes)) {
    if (value !== undefined) defined[key] = String(value)
  }
  return { name, attributes: defined, children: children.filter((child) => child !== undefined) }
}

/** Serializes a tree. Nested elements are indented; elements that contain text stay on one line. */
export function render(tree: MarkupElement): string {
  const parts: string[] = []
  write(tree, '', parts)
  return parts.join('')
}

const namePattern = /^[A-Za-z_][A-Za-z0-9_.-]*(:[A-Za-z_][A-Za-z0-9_.-]*)?$/
/** Only these elements may be self-closing, because HTML parses `<td/>` as an unclosed tag. */
const voidElements: ReadonlySet<string> = new Set(['meta', 'br', 'hr', 'col'])

function write({ name, attributes, children }: MarkupElement, indent: string, to: string[]): void {
  const pairs = Object.entries(attributes).map(
    ([key, value]) => ` ${checked(key)}="${escapeMarkup(value).replaceAll('\n', '&#10;')}"`,
  )
  const open = `${indent}<${checked(name)}${pairs.join('')}`
  if (children.length === 0 && voidElements.has(name)) {
    to.push(`${open}/>\n`)
    return
  }
  to.push(`${open}>`)
  // Whitespace is significant next to text, but not between elements.
  const isBlock = children.length > 0 && children.every((child) => typeof child !== 'string')
  if (isBlock) to.push('\n')
  for (const child of children) {
    if (typeof child === 'string') to.push(escapeMarkup(child))
    else if (isBlock) write(child, `${indent}  `, to)
    else to.push(inline(child))
  }
  to.push(`${isBlock ? indent : ''}</${name}>\n`)
}

function inline(tree: MarkupElement): string {
  return render(tree).trimEnd()
}

function checked(name: string): string {
  if (!namePattern.test(name)) throw new Error(`invalid element or attribute name: ${name}`)
  return name
}

export function escapeMarkup(text: string): string {
  return printable(text.toWellFormed())
    .replaceAll(/[\ufffe\uffff]/g, '?')
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;')
    .replaceAll("'", '&#39;')
}
