// Builds the `gridnode submit` command that is equivalent to the form. The script follows as a
// here-document, so no file is needed.

import type { DraftResponse } from '../../../../protocol/api/drafts.ts'
import type { PlanRow } from '../../../../protocol/api/quotes.ts'
import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import { flagNames } from '../../../../protocol/scripts/options/option-table.ts'
import { splitWords } from '../../../../protocol/scripts/options/script-lines.ts'
import { credits } from '../shared/format.ts'
import { droppedAs, itemsOf, type Dropped } from './dropped.ts'
import { optionList, withShell, type DraftText } from './parsed-draft.ts'

export function submitCommand({
  written,
  dropped,
  draft,
  plan,
}: {
  readonly written: DraftText
  readonly dropped: Dropped
  readonly draft: DraftResponse | undefined
  readonly plan: PlanRow | undefined
}): string {
  const { fileName, args, options } = written
  const script = withShell(written.script)
  const isNamed = draft?.rows.some(({ what, from }) => what === 'name' && from !== 'default')
  const flags = [
    ...(isNamed ? [] : [{ name: 'name', value: fileName }]),
    ...optionList(options).filter(
      ({ name }) => name !== 'in' && (!plan || (name !== 'sites' && name !== 'budget')),
    ),
    ...inputsOf(
      dropped,
      draft,
      optionList({ in: options['in'] ?? '' }).map(({ value }) => value),
    ).map((value) => ({ name: 'in', value })),
    ...(plan
      ? [
          { name: 'sites', value: plan.sites.map(({ site }) => site).join(',') },
          { name: 'budget', value: credits(plan.atMost) },
        ]
      : []),
  ]
  // An unclosed quote is reported next to the arguments field.
  const words = splitWords(args, { comments: false }) ?? [args]
  const line = [
    'gridnode submit',
    ...flags.map(({ name, value }) =>
      flagNames.includes(name)
        ? `--${name}`
        : `--${name}${value.startsWith('-') ? '=' : ' '}${quotedWord(value)}`,
    ),
    '-',
    ...words.map(quotedWord),
  ].join(' ')
  const end = delimiterFor(script)
  return `${line} <<'${end}'\n${script.replace(/\n?$/, '\n')}${end}\n`
}

/**
 * Returns the `--in` values. They override the script's inputs, so they list either all inputs or
 * none.
 */
function inputsOf(
  dropped: Dropped,
  draft: DraftResponse | undefined,
  typed: readonly string[],
): readonly string[] {
  const { inputs: required = [], remoteInputs = typed } = draft ?? {}
  const names = required.map(({ path }) => droppedAs(path))
  const more = names.includes('')
    ? []
    : itemsOf(dropped)
        .filter(({ name }) => !names.includes(name))
        .map(({ name }) => name)
  if (more.length + typed.length === 0) return []
  return [
    ...required.map(({ path, name }) => (name === undefined ? path : `${path}=${name}`)),
    ...remoteInputs,
    ...more,
  ]
}

/** Returns a here-document delimiter that is not a line of the script. */
function delimiterFor(script: string): string {
  const lines = new Set(script.split('\n'))
  let end = 'END'
  while (lines.has(end)) end += '_'
  return end
}
