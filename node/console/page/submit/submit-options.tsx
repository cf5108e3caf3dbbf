// The option fields of the submit form. Each shows the effective value and the script line that
// sets it.

import type { PromptLine } from '../../../../protocol/scripts/options/prompts.ts'
import type { DraftResponse, DraftRow } from '../../../http/api/drafts.ts'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { promptValue, withoutPromptValues, withPromptValue } from './prompt-values.ts'

interface Field {
  readonly option: string
  readonly label: string
  /** Row name in `gridnode explain`. */
  readonly what?: string
  readonly isList?: true
  readonly choices?: readonly string[]
  readonly example?: string
}

const first: readonly Field[] = [
  { option: 'name', label: 'name' },
  { option: 'array', label: 'array', what: 'tasks', example: '0-15' },
  { option: 'cores', label: 'cores', example: '4' },
  { option: 'memory', label: 'memory', example: '2 GiB' },
  { option: 'walltime', label: 'walltime', example: '1h' },
  { option: 'budget', label: 'budget', example: '50 cr' },
  {
    option: 'out',
    label: 'outputs, one pattern per line',
    isList: true,
    example: 'results/*.csv',
  },
]
const further: readonly Field[] = [
  { option: 'gpus', label: 'GPUs', what: 'GPUs' },
  { option: 'queue', label: 'queue' },
  { option: 'project', label: 'project' },
  { option: 'sites', label: 'sites' },
  { option: 'policy', label: 'policy', choices: ['balanced', 'cheapest', 'soonest'] },
  { option: 'place', label: 'placement', choices: ['anywhere', 'home', 'remote'] },
  { option: 'require', label: 'require', example: 'cores_total >= 64' },
  { option: 'rank', label: 'rank', example: 'speed_permille' },
  { option: 'allocation', label: 'allocation' },
  { option: 'at-most', label: 'max price', what: 'at most', example: 'core-hour=2' },
  { option: 'sites-max', label: 'max sites', what: 'sites at a time' },
  { option: 'after', label: 'dependencies', example: 'afterok:3f2a' },
  { option: 'begin', label: 'earliest start', example: '16:00' },
  { option: 'start-by', label: 'start by', what: 'start by', example: 'now+2hours' },
  { option: 'deadline', label: 'deadline', what: 'done by', example: 'tomorrow' },
  { option: 'late', label: 'late tasks', what: 'late tasks', choices: ['end', 'finish'] },
  { option: 'start-within', label: 'start within', what: 'start within' },
  { option: 'priority', label: 'priority' },
  { option: 'licences', label: 'licenses', example: 'matlab:2' },
  { option: 'notify', label: 'notify on', example: 'end,fail' },
  { option: 'notify-to', label: 'mail address' },
  { option: 'env', label: 'environment variables, one per line', what: 'variables', isList: true },
]
/** The `gridnode explain` rows that have a field in the form. */
export const ownFields: ReadonlySet<string> = new Set(
  [...first, ...further].map(({ option, what }) => what ?? option),
)

interface Change {
  options?: Readonly<Record<string, string>>
  args?: string
}

/** Returns the label of the button that leads to an option's field. */
export function optionButtonLabel(option: string): string {
  if (option === 'require') return 'set requirements'
  if (option === 'sites') return 'set sites'
  const field = [...first, ...further].find((one) => one.option === option)
  return `set ${field?.label ?? option}`
}

/** Shows a field for each prompt that the script declares. */
function Prompts({
  asks,
  options,
  draft,
  change,
}: {
  asks: readonly PromptLine[]
  options: Readonly<Record<string, string>>
  draft: DraftResponse | undefined
  change: (part: Change) => void
}): Shown {
  return (
    <div class="form prompts">
      {asks.map((prompt) => {
        const { name, question, value, range, choices } = prompt
        const wrong = draft?.wrong[name]
        const shared = {
          name: `ask ${name}`,
          value: promptValue(options, prompt),
          'aria-invalid': wrong ? true : undefined,
          onInput: (event: Event) =>
            change({
              options: withPromptValue(options, prompt, (event.target as HTMLInputElement).value),
            }),
        }
        return (
          <label key={name} class="wide">
            <span>
              {plain(question)}
              {range && (
                <>
                  {' '}
                  <span class="from">{range.join(' to ')}</span>
                </>
              )}
            </span>
            {choices ? (
              <select {...shared}>
                <option value="">{plain(value)}</option>
                {choices
                  .filter((one) => one !== value)
                  .map((one) => (
                    <option key={one} value={one}>
                      {plain(one)}
                    </option>
                  ))}
              </select>
            ) : (
              <input placeholder={plain(value)} {...shared} />
            )}
            {wrong && (
              <span class="refusal" role="alert">
                {plain(wrong)}
              </span>
            )}
          </label>
        )
      })}
    </div>
  )
}

interface Given {
  readonly options: Readonly<Record<string, string>>
  readonly draft: DraftResponse | undefined
  readonly change: (part: Change) => void
}

/** Shows the script's prompts and the most common options. */
export function Options(given: Given): Shown {
  const { options, draft, change } = given
  const asks = draft?.asks ?? []
  return (
    <>
      {asks.length > 0 && <Prompts asks={asks} options={options} draft={draft} change={change} />}
      <div class="form">{fieldsOf(first, given)}</div>
    </>
  )
}

/** Shows the remaining options in a collapsed section, whose summary lists those that are set. */
export function MoreOptions({ args, ...given }: Given & { args: string }): Shown {
  const { options, draft, change } = given
  const entered = withoutPromptValues(options, draft?.asks ?? [])
  const set = further.flatMap(({ option, label }) => {
    const value = entered[option] ?? ''
    return value === '' ? [] : [`${label} ${value.replaceAll('\n', ', ')}`]
  })
  if (args !== '') set.push(`arguments ${args}`)
  return (
    <details class="further">
      <summary>
        more options
        {set.length > 0 && (
          <>
            : <b>{plain(set.join(' · '))}</b>
          </>
        )}
      </summary>
      <div class="form">
        {fieldsOf(further, given)}
        <label>
          <span>script arguments</span>
          <input
            value={args}
            onInput={(event: Event) => change({ args: (event.target as HTMLInputElement).value })}
          />
        </label>
      </div>
    </details>
  )
}

function fieldsOf(fields: readonly Field[], { options, draft, change }: Given): Shown[] {
  const asks = draft?.asks ?? []
  return fields
    .filter(({ option }) => !asks.some(({ name }) => name === option))
    .map((field) => (
      <Input
        key={field.option}
        field={field}
        value={options[field.option] ?? ''}
        error={draft?.wrong[field.option]}
        row={draft?.rows.find(({ what }) => what === (field.what ?? field.option))}
        set={(value: string) => change({ options: { ...options, [field.option]: value } })}
      />
    ))
}

function Input({
  field: { option, label, isList, choices, example },
  value,
  error,
  row,
  set,
}: {
  field: Field
  value: string
  error: string | undefined
  row: DraftRow | undefined
  set: (value: string) => void
}): Shown {
  const now = row && row.from !== 'command line' ? row.value : ''
  const shared = {
    name: option,
    value: value,
    'aria-invalid': error ? true : undefined,
    onInput: (event: Event) => set((event.target as HTMLInputElement).value),
    // Highlights a value set by the script, which is as effective as one typed here.
    class: row?.from === 'line' ? 'from-script' : undefined,
  }
  const side = row?.from === 'line' ? `line ${row.line}` : example && `e.g. ${example}`
  return (
    <label class={isList && 'wide'}>
      <span>
        {label}
        {side && (
          <>
            {' '}
            <span class="from">{side}</span>
          </>
        )}
      </span>
      {choices ? (
        <select {...shared}>
          <option value="">{now || choices[0]}</option>
          {choices.map((word) => (
            <option key={word}>{word}</option>
          ))}
        </select>
      ) : isList ? (
        <textarea rows={2} placeholder={now} {...shared} />
      ) : (
        <input placeholder={now} {...shared} />
      )}
      {error && (
        <span class="refusal" role="alert">
          {plain(error)}
        </span>
      )}
    </label>
  )
}
