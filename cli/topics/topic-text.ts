// Formats the Markdown of a help topic for a terminal of 80 columns. It supports headings,
// paragraphs, flat lists, tables and indented code, separated by blank lines.

import { wrap } from '../base/command.ts'

const columns = 80

export function topicText(markdown: string): string {
  return `${markdown
    .trimEnd()
    .split(/\n{2,}/)
    .map(blockText)
    .join('\n\n')}\n`
}

function blockText(block: string): string {
  if (block.startsWith('    ')) return block.replaceAll(/^ {2}/gm, '')
  if (block.startsWith('|')) return tableText(block)
  if (block.startsWith('- ')) {
    return block
      .split(/^- /m)
      .slice(1)
      .map((item) => `-${paragraph(item, 2).slice(1)}`)
      .join('\n')
  }
  return paragraph(block.replace(/^#+ /, ''), 0)
}

/** Cells are too long for columns, so each row is a term with its other cells below it. */
function tableText(block: string): string {
  const [head = [], , ...rows] = block.split('\n').map((line) => line.slice(2, -2).split(' | '))
  const hasLabels = head.length > 2
  const lines = rows.flatMap(([term = '', ...cells]) => [
    paragraph(term, 2),
    ...cells.map((cell, at) => paragraph(hasLabels ? `${head[at + 1]}: ${cell}` : cell, 6)),
  ])
  return (hasLabels ? lines : [paragraph(`${head.join(' / ')}:`, 0), ...lines]).join('\n')
}

function paragraph(markdown: string, indent: number): string {
  const text = markdown
    .replaceAll(
      /\[([^\]]+)\]\(([^)]*)\)/g,
      (_, label: string, target: string) => label + reference(target),
    )
    .replaceAll(/`([^`]+)`|\*/g, (_, code: string | undefined) => codeText(code ?? ''))
  return wrap(text, columns - indent)
    .map((line) => ' '.repeat(indent) + line)
    .join('\n')
}

/** Quotes commands and lone punctuation, which would otherwise read as part of the sentence. */
function codeText(code: string): string {
  return /^gridnode |^\W+$/.test(code) && !code.includes("'") ? `'${code}'` : code
}

function reference(target: string): string {
  if (target.startsWith('#')) return ''
  const topic = /^([a-z]+)\.md/.exec(target)?.[1]
  return topic === undefined ? ` (${target.replace('../../', '')})` : ` ('gridnode help ${topic}')`
}
