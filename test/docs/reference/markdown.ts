// Markdown helpers for the generated pages: plain text, tables and code blocks.

/** Maps the path of a page below docs/reference/ to the function that generates it. */
export type Pages = Readonly<Record<string, () => string | Promise<string>>>

/** Every generated page contains this, and `npm run docs` removes no file without it. */
export const generatedNote = '`npm run docs` generates this page'

/** Escapes plain text, and formats quoted commands as code. */
export function plain(text: string): string {
  return text.split(/('gridnode [^']+')/)
    .map((part, i) => i % 2 === 1 ? code(part.slice(1, -1)) : part.replaceAll(/[|*<[\]`]/g, '\\$&'))
    .join('')
}

export function code(text: string): string {
  return `\`${text.replaceAll('|', '\\|')}\``
}

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  return [head, head.map(() => '---'), ...rows].map((row) => `| ${row.join(' | ')} |`).join('\n')
}

export function block(lines: readonly string[]): string {
  return lines.map((line) => `    ${line}`.trimEnd()).join('\n')
}

/** Joins the parts of a page with blank lines. */
export function page(parts: readonly (string | false)[]): string {
  return `${parts.filter((part) => part !== false).join('\n\n')}\n`
}
