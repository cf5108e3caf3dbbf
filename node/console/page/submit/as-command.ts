// Writes a job that is being handed in as the command that does the same, to be pasted into a
// shell: the script comes behind it, so that no file is needed.

import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import { splitWords } from '../../../../protocol/scripts/options/script-lines.ts'
import type { DraftResponse } from '../../../http/api/drafts.ts'
import type { PlanRow } from '../../../http/api/quotes.ts'
import { credits } from '../shared/format.ts'
import { droppedAs, itemsOf, type Dropped } from './dropped.ts'
import { saidOf, type DraftText } from './parsed-draft.ts'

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
  const { script, fileName, args, options } = written
  const isNamed = draft?.rows.some(({ what, from }) => what === 'name' && from !== 'default')
  const said = [
    ...(isNamed ? [] : [{ name: 'name', value: fileName }]),
    ...saidOf(options).filter(({ name }) => !plan || (name !== 'sites' && name !== 'budget')),
    ...inputsOf(dropped, draft?.inputs ?? []).map((value) => ({ name: 'in', value })),
    ...(plan
      ? [
          { name: 'sites', value: plan.sites.map(({ site }) => site).join(',') },
          { name: 'budget', value: credits(plan.atMost) },
        ]
      : []),
  ]
  // Quotes that are not closed yet are told of beside the arguments.
  const words = splitWords(args, { comments: false }) ?? [args]
  const line = [
    'gridnode submit',
    ...said.map(
      ({ name, value }) => `--${name}${value.startsWith('-') ? '=' : ' '}${quotedWord(value)}`,
    ),
    '-',
    ...words.map(quotedWord),
  ].join(' ')
  const end = endBehind(script)
  return `${line} <<'${end}'\n${script.replace(/\n?$/, '\n')}${end}\n`
}

/** Options replace what the script brings along, so they name all of it or nothing. */
function inputsOf(dropped: Dropped, wanted: DraftResponse['inputs']): readonly string[] {
  const names = wanted.map(({ path }) => droppedAs(path))
  const more = names.includes('')
    ? []
    : itemsOf(dropped)
        .filter(({ name }) => !names.includes(name))
        .map(({ name }) => name)
  if (more.length === 0) return []
  return [
    ...wanted.map(({ path, name }) => (name === undefined ? path : `${path}=${name}`)),
    ...more,
  ]
}

/** A word that is no line of the script. */
function endBehind(script: string): string {
  const lines = new Set(script.split('\n'))
  let end = 'END'
  while (lines.has(end)) end += '_'
  return end
}
