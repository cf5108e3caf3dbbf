// Shared layout of the HTML pages that the CLI generates. Each page is a single file that prints
// well on A4, has no scripts or external resources, and is well-formed XML.

import {
  element,
  render,
  type Markup,
  type MarkupElement,
} from '../../protocol/accounting/markup.ts'

// Browsers do not unescape a style element, so this text must not contain quotes or `<`.
const style = [
  '@page { size: A4; margin: 18mm 15mm 20mm 15mm }',
  '* { box-sizing: border-box }',
  'html { font: 10pt/1.4 Liberation Sans, Arial, Helvetica, sans-serif; color: #111 }',
  'body { margin: 0 auto; max-width: 180mm; padding: 8mm 0 }',
  'h1 { font-size: 18pt; font-weight: 600; margin: 0 0 1mm 0 }',
  'h2 { font-size: 11.5pt; font-weight: 600; margin: 8mm 0 2mm 0; break-after: avoid }',
  'p { margin: 0 0 2mm 0 }',
  'table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums }',
  'th { text-align: left; font-size: 8pt; font-weight: 600; color: #444 }',
  'th { border-bottom: 0.4mm solid #111 }',
  'th, td { padding: 1mm 2mm 1mm 0; vertical-align: top }',
  'td { border-bottom: 0.1mm solid #bbb }',
  'tr { break-inside: avoid }',
  'thead { display: table-header-group }',
  '.number { text-align: right; white-space: nowrap; padding-left: 2mm }',
  '.sid { font: 7pt/1.5 Liberation Mono, DejaVu Sans Mono, monospace; color: #444 }',
  '.sid { overflow-wrap: anywhere }',
  '.summary { width: auto; min-width: 95mm; break-inside: avoid }',
  '.total td { font-weight: 600; border-top: 0.4mm solid #111 }',
  '.small { font-size: 8pt; color: #444 }',
  '@media print { body { padding: 0; max-width: none } }',
].join(' ')

export function printedPage(title: string, ...content: readonly MarkupElement[]): string {
  const page = element(
    'html',
    { lang: 'en' },
    element(
      'head',
      {},
      element('meta', { charset: 'utf-8' }),
      element('meta', { name: 'viewport', content: 'width=device-width' }),
      element('title', {}, title),
      element('style', {}, style),
    ),
    element('body', {}, ...content),
  )
  return `<!DOCTYPE html>\n${render(page)}`
}

export function tableHead(columns: readonly (readonly [string, boolean])[]): MarkupElement {
  return element(
    'thead',
    {},
    element(
      'tr',
      {},
      ...columns.map(([title, isNumber]) =>
        element('th', { class: isNumber ? 'number' : undefined }, title),
      ),
    ),
  )
}

export function numberCell(text: Markup): MarkupElement {
  return element('td', { class: 'number' }, text)
}
