// The options of a job outside its script, each with what counts now and from which line.

import type { AskLine } from '../../../../protocol/scripts/options/prompts.ts'
import type { DraftResponse, DraftRow } from '../../../http/api/drafts.ts'
import { plain } from '../shared/format.ts'
import type { Shown } from '../shared/html.ts'
import { answerIn, withAnswer, withoutAnswers } from './prompt-values.ts'

interface Field {
  readonly option: string
  readonly label: string
  /** What `gridnode explain` calls it. */
  readonly what?: string
  readonly isList?: true
  readonly words?: readonly string[]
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
    label: 'outputs, one pattern a line',
    isList: true,
    example: 'all new and changed files',
  },
]
const further: readonly Field[] = [
  { option: 'gpus', label: 'GPUs', what: 'GPUs' },
  { option: 'queue', label: 'queue' },
  { option: 'project', label: 'project' },
  { option: 'sites', label: 'sites' },
  { option: 'policy', label: 'policy', words: ['balanced', 'cheapest', 'soonest'] },
  { option: 'place', label: 'place', words: ['anywhere', 'home', 'remote'] },
  { option: 'require', label: 'require', example: 'cores_total >= 64' },
  { option: 'rank', label: 'rank', example: 'speed_permille' },
  { option: 'allocation', label: 'allocation' },
  { option: 'at-most', label: 'a bid may ask', what: 'at most', example: 'core-hour=2' },
  { option: 'sites-max', label: 'sites at a time', what: 'sites at a time' },
  { option: 'after', label: 'after other jobs', example: 'afterok:3f2a' },
  { option: 'begin', label: 'not before', example: '16:00' },
  { option: 'start-by', label: 'started by', what: 'start by', example: 'now+2hours' },
  { option: 'deadline', label: 'done by', what: 'done by', example: 'tomorrow' },
  { option: 'late', label: 'late tasks', what: 'late tasks', words: ['end', 'finish'] },
  { option: 'start-within', label: 'start within', what: 'start within' },
  { option: 'priority', label: 'priority' },
  { option: 'licences', label: 'licences', example: 'matlab:2' },
  { option: 'notify', label: 'tell me of', example: 'end,fail' },
  { option: 'notify-to', label: 'by mail to' },
  { option: 'env', label: 'variables, a line each', what: 'variables', isList: true },
]
/** What `gridnode explain` calls them. */
export const ownFields: ReadonlySet<string> = new Set(
  [...first, ...further].map(({ option, what }) => what ?? option),
)

interface Change {
  options?: Readonly<Record<string, string>>
  args?: string
}

/** How a page says that an option of this name is to be used. */
export function wayTo(option: string): string {
  if (option === 'require') return 'say what it needs'
  if (option === 'sites') return 'name sites'
  const field = [...first, ...further].find((one) => one.option === option)
  return `set ${field?.label ?? option}`
}

/** What the script itself asks for. */
function Questions({
  asks,
  options,
  draft,
  change,
}: {
  asks: readonly AskLine[]
  options: Readonly<Record<string, string>>
  draft: DraftResponse | undefined
  change: (part: Change) => void
}): Shown {
  return (
    <div class="form questions">
      {asks.map((ask) => {
        const { name, question, value, range, choices } = ask
        const wrong = draft?.wrong[name]
        const shared = {
          name: `ask ${name}`,
          value: answerIn(options, ask),
          'aria-invalid': wrong ? true : undefined,
          onInput: (event: Event) =>
            change({ options: withAnswer(options, ask, (event.target as HTMLInputElement).value) }),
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

/** Those that most jobs need, and what the script asks. */
export function Options(given: Given): Shown {
  const { options, draft, change } = given
  const asks = draft?.asks ?? []
  return (
    <>
      {asks.length > 0 && <Questions asks={asks} options={options} draft={draft} change={change} />}
      <div class="form">{fieldsOf(first, given)}</div>
    </>
  )
}

/** All others, folded; what is said in them is seen all the same. */
export function MoreOptions({ args, ...given }: Given & { args: string }): Shown {
  const { options, draft, change } = given
  const said = withoutAnswers(options, draft?.asks ?? [])
  const set = further.flatMap(({ option, label }) => {
    const value = said[option] ?? ''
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
          <span>arguments of the script</span>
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
        wrong={draft?.wrong[field.option]}
        row={draft?.rows.find(({ what }) => what === (field.what ?? field.option))}
        set={(value: string) => change({ options: { ...options, [field.option]: value } })}
      />
    ))
}

function Input({
  field: { option, label, isList, words, example },
  value,
  wrong,
  row,
  set,
}: {
  field: Field
  value: string
  wrong: string | undefined
  row: DraftRow | undefined
  set: (value: string) => void
}): Shown {
  const now = row && row.from !== 'command line' ? row.value : ''
  const shared = {
    name: option,
    value: value,
    'aria-invalid': wrong ? true : undefined,
    onInput: (event: Event) => set((event.target as HTMLInputElement).value),
    // What the script says counts as much as what is typed here.
    class: row?.from === 'line' ? 'from-script' : undefined,
  }
  const side = row?.from === 'line' ? `line ${row.line}` : example && `such as ${example}`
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
      {words ? (
        <select {...shared}>
          <option value="">{now || words[0]}</option>
          {words.map((word) => (
            <option key={word}>{word}</option>
          ))}
        </select>
      ) : isList ? (
        <textarea rows={2} placeholder={now} {...shared} />
      ) : (
        <input placeholder={now} {...shared} />
      )}
      {wrong && (
        <span class="refusal" role="alert">
          {plain(wrong)}
        </span>
      )}
    </label>
  )
}
