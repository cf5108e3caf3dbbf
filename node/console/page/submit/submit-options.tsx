// The option fields of the submit form. Each shows the effective value and the script line that
// sets it.

import type { DraftResponse, DraftRow } from '../../../../protocol/api/drafts.ts'
import { shortRanges } from '../../../../protocol/base/ranges.ts'
import {
  entriesOf,
  optionTable,
  rowOf,
  type OptionName,
} from '../../../../protocol/scripts/options/option-table.ts'
import { Field, FieldGroup } from '../shared/controls.tsx'
import { plain } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { type Form } from './form-state.ts'
import { PlatformNote } from './platform-note.tsx'
import { promptValue, withoutPromptValues, withPromptValue } from './prompt-values.ts'

/** The number of characters that fit in a field of one column. */
const narrowLengthMax = 12
/** A longer list of tasks may not fit in a wide field, so its hint repeats it. */
const wideLengthMax = 32
const mpiTitle = 'MPI (cores, memory and GPUs are per node)'
const titles = [
  'Files and environment',
  mpiTitle,
  'Placement',
  'Scheduling',
  'Billing',
  'Notifications',
] as const

interface FieldText {
  /** `main` is always visible, and a `custom` option has a control of its own. */
  readonly group: 'main' | 'custom' | (typeof titles)[number]
  readonly label: string
  readonly choices?: readonly string[]
  readonly example?: string
  /** What applies if neither the field nor the script sets the option. */
  readonly otherwise?: string
}

interface OptionField extends FieldText {
  readonly option: OptionName
}

/** `null`: the form has no field for the option. */
const fieldTexts: Readonly<Record<OptionName, FieldText | null>> = {
  name: { group: 'main', label: 'Name', otherwise: 'script name' },
  array: { group: 'main', label: 'Array', example: '1-10', otherwise: 'one task' },
  cores: { group: 'main', label: 'Cores', example: '4' },
  memory: { group: 'main', label: 'Memory', example: '2 GiB' },
  gpus: { group: 'main', label: 'GPUs', otherwise: 'none' },
  walltime: { group: 'main', label: 'Walltime', example: '2 hours' },
  budget: { group: 'main', label: 'Budget', example: '50 cr' },
  place: { group: 'main', label: 'Run at', choices: ['anywhere', 'home', 'remote'] },
  nodes: { group: mpiTitle, label: 'Nodes', otherwise: '1' },
  'ntasks-per-node': { group: mpiTitle, label: 'Processes per node', otherwise: 'one per core' },
  out: {
    group: 'Files and environment',
    label: 'Outputs, one pattern per line',
    example: 'results/*.csv',
    otherwise: 'all new and changed files',
  },
  checkpoint: {
    group: 'Files and environment',
    label: 'Checkpoints, one pattern per line',
    example: 'state/*.ckpt',
  },
  env: {
    group: 'Files and environment',
    label: 'Environment variables, one per line',
    example: 'MODEL=large',
  },
  sites: { group: 'Placement', label: 'Sites', otherwise: 'all' },
  policy: { group: 'Placement', label: 'Policy', choices: ['balanced', 'cheapest', 'soonest'] },
  'sites-max': { group: 'Placement', label: 'Max sites' },
  licences: { group: 'Placement', label: 'Licenses', example: 'matlab:2' },
  require: { group: 'Placement', label: 'Requirements', example: 'cores_total >= 64' },
  rank: { group: 'Placement', label: 'Rank', example: 'speed_permille' },
  queue: { group: 'Scheduling', label: 'Queue' },
  priority: { group: 'Scheduling', label: 'Priority', otherwise: '1024' },
  after: { group: 'Scheduling', label: 'Dependencies', example: 'afterok:3f2a' },
  begin: { group: 'Scheduling', label: 'Earliest start', example: '16:00', otherwise: 'now' },
  'start-by': { group: 'Scheduling', label: 'Start by', example: 'now+2hours' },
  'start-within': { group: 'Scheduling', label: 'Start within' },
  deadline: { group: 'Scheduling', label: 'Deadline', example: 'tomorrow', otherwise: 'none' },
  late: { group: 'Scheduling', label: 'Late tasks', choices: ['end', 'finish'] },
  project: { group: 'Billing', label: 'Project' },
  allocation: { group: 'Billing', label: 'Site allocation' },
  'at-most': { group: 'Billing', label: 'Max price', example: 'core-hour=2' },
  notify: { group: 'Notifications', label: 'Notify on', example: 'end,fail' },
  'notify-to': { group: 'Notifications', label: 'Mail address' },
  in: { group: 'custom', label: 'Input URLs' },
  image: { group: 'custom', label: 'Container image' },
  interruptible: { group: 'custom', label: 'Interruptible' },
  each: null,
  share: null,
  'no-share': null,
  'out-to': null,
  'may-submit': null,
  network: null,
  hold: null,
}
const allFields = entriesOf(fieldTexts).flatMap(([option, text]) =>
  text ? { option, ...text } : [],
)
const fieldsIn = (group: FieldText['group']): readonly OptionField[] =>
  allFields.filter((field) => field.group === group)
const further = titles.flatMap(fieldsIn)
const choiceLabels: Readonly<Record<string, string>> = {
  anywhere: 'Any site',
  home: 'This site',
  remote: 'Another site',
}
/** The rows of a draft that a field shows. Those of `in` and `nodes` show only a part. */
export const ownFields: ReadonlySet<string> = new Set(
  allFields.flatMap(({ option }) => (option === 'in' || option === 'nodes' ? [] : rowOf(option))),
)

interface Change {
  options?: Readonly<Record<string, string>>
  args?: string
  platform?: undefined
}

interface Given {
  readonly options: Readonly<Record<string, string>>
  readonly draft: DraftResponse | undefined
  /** Applies until the form has a script. */
  readonly defaults: readonly DraftRow[]
  readonly change: (part: Change) => void
}

export function fieldLabel(option: string): string {
  const field = allFields.find((one) => one.option === option)
  return field?.label.replace(/, one .*/, '') ?? option
}

/** Returns the label of the button that leads to an option's field. */
export function optionButtonLabel(option: string): string {
  const label = option === 'place' ? 'placement' : fieldLabel(option)
  return `Set ${label.replace(/^[A-Z](?=[a-z])/, (letter) => letter.toLowerCase())}`
}

/** Shows a field for each prompt that the script declares. */
function Prompts({ options, draft, change }: Given): Rendered {
  return (
    <FieldGroup>
      {draft?.asks?.map((prompt) => {
        const { name, question, value, range, choices } = prompt
        const wrong = draft.wrong[name]
        const shared = {
          name: `ask ${name}`,
          value: promptValue(options, prompt),
          onInput: (event: Event) =>
            change({
              options: withPromptValue(options, prompt, (event.target as HTMLInputElement).value),
            }),
        }
        return (
          <Field
            key={name}
            wide
            label={plain(question)}
            hint={range?.join(' to ')}
            error={wrong && plain(wrong)}
          >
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
          </Field>
        )
      })}
    </FieldGroup>
  )
}

/** Shows the script's prompts and the most common options. */
export function Options(given: Given & Pick<Form, 'platform'>): Rendered {
  const { options, draft, change } = given
  const asks = draft?.asks ?? []
  const isPreset = draft?.rows.some(
    ({ what, from }) => what === 'interruptible' && from !== 'command line',
  )
  const lone = /^\s*([0-9]+)\s*$/.exec(options['array'] ?? '')?.[1]
  return (
    <>
      {asks.length > 0 && <Prompts {...given} />}
      <FieldGroup>{fieldsOf(fieldsIn('main'), given)}</FieldGroup>
      {lone !== undefined && Number(lone) > 1 && (
        <p class="note" role="status">
          Array {lone} is a single task with the number {lone}.{' '}
          <button
            type="button"
            class="link"
            onClick={() => change({ options: { ...options, array: `1-${lone}` } })}
          >
            Run {lone} tasks (1-{lone})
          </button>
        </p>
      )}
      <label class="check">
        <input
          type="checkbox"
          name="interruptible"
          checked={isPreset || options['interruptible'] === 'true'}
          disabled={isPreset}
          onChange={(event: Event) => {
            const { checked } = event.target as HTMLInputElement
            change({ options: { ...options, interruptible: checked ? 'true' : '' } })
          }}
        />{' '}
        Interruptible{isPreset && ' (set by the script or the site)'}
      </label>
      <p class="note">Cheaper at some sites, but a task may be stopped and run again.</p>
      <PlatformNote platform={given.platform} remove={() => change({ platform: undefined })} />
    </>
  )
}

/** Shows the remaining options in a collapsed section, whose summary lists those that are set. */
export function MoreOptions({ args, ...given }: Given & { args: string }): Rendered {
  const { options, draft, change } = given
  const entered = withoutPromptValues(options, draft?.asks ?? [])
  const set = further.flatMap(({ option }) => {
    const value = entered[option] ?? ''
    return value === '' ? [] : [`${fieldLabel(option)} ${value.replaceAll('\n', ', ')}`]
  })
  if (args !== '') set.push(`Arguments ${args}`)
  return (
    <details class="further">
      <summary>
        More options
        {set.length > 0 && (
          <>
            : <b>{plain(set.join(' · '))}</b>
          </>
        )}
      </summary>
      {titles.map((title, at) => (
        <FieldGroup key={title} title={title}>
          {fieldsOf(fieldsIn(title), given)}
          {at === 0 && (
            <Field wide label="Script arguments">
              <input
                value={args}
                onInput={(event) => change({ args: event.currentTarget.value })}
              />
            </Field>
          )}
        </FieldGroup>
      ))}
    </details>
  )
}

function fieldsOf(
  fields: readonly OptionField[],
  { options, draft, defaults, change }: Given,
): Rendered[] {
  const asks = draft?.asks ?? []
  const sites = rowFor('sites', draft?.rows ?? defaults)?.value
  return fields
    .filter(({ option }) => !asks.some(({ name }) => name === option))
    .map((field) => (
      <Input
        key={field.option}
        field={field}
        value={options[field.option] ?? ''}
        overriddenLine={draft?.overriddenLines?.[rowOf(field.option)]}
        sites={field.option === 'place' ? sites : undefined}
        error={draft?.wrong[field.option]}
        row={rowFor(field.option, draft?.rows ?? defaults)}
        set={(value: string) =>
          change({
            options: { ...options, [field.option]: value },
          })
        }
      />
    ))
}

/** With several nodes, a row has the total of a resource whose field is per node. */
function rowFor(option: OptionName, rows: readonly DraftRow[]): DraftRow | undefined {
  const row = rows.find(({ what }) => what === rowOf(option))
  const isTotal =
    ['cores', 'memory', 'gpus'].includes(option) && rows.some(({ what }) => what === 'nodes')
  return row && isTotal ? { ...row, value: `${row.value} in total` } : row
}

function Input({
  field: { option, label, choices, example, otherwise },
  value,
  error,
  row,
  overriddenLine,
  sites,
  set,
}: {
  field: OptionField
  value: string
  error: string | undefined
  row: DraftRow | undefined
  overriddenLine: number | undefined
  /** The sites to which another option restricts this choice. */
  sites: string | undefined
  set: (value: string) => void
}): Rendered {
  const isList = optionTable[option].kind === 'list'
  const now = row && row.from !== 'command line' ? row.value : (otherwise ?? '')
  const shown = (word: string): string =>
    sites && word === 'anywhere' ? 'Listed sites' : (choiceLabels[word] ?? word)
  const shared = {
    name: option,
    value: value,
    onInput: (event: Event) => set((event.target as HTMLInputElement).value),
    // Highlights a value set by the script, which is as effective as one typed here.
    class: row?.from === 'line' ? 'from-script' : undefined,
  }
  const isDefault = value === '' && now !== '' && !choices
  const showsExample = example && !(isDefault && row)
  const hint =
    row?.from === 'line'
      ? `From line ${row.line}`
      : showsExample
        ? `Example: ${example}`
        : isDefault
          ? 'Default'
          : undefined
  const conflict = sites
    ? `Only ${plain(sites)} (see More options)`
    : !isList && value !== '' && overriddenLine && `Overrides line ${overriddenLine}`
  const tasks =
    option === 'array' &&
    value.length > wideLengthMax &&
    `Tasks ${shortRanges(value, 400).replaceAll(',', ', ')}`
  const isWide = isList || (option === 'array' && value.length > narrowLengthMax)
  return (
    <Field
      label={label}
      wide={isWide}
      hint={[conflict, tasks].filter(Boolean).join('. ') || hint}
      error={error && plain(error)}
    >
      {choices ? (
        <select {...shared}>
          <option value="">{shown(now || choices[0]!)}</option>
          {choices
            .filter((word) => word === value || word !== (now || choices[0]))
            .map((word) => (
              <option key={word} value={word}>
                {shown(word)}
              </option>
            ))}
        </select>
      ) : isList ? (
        <textarea rows={2} placeholder={now} {...shared} />
      ) : (
        <input placeholder={now} {...shared} />
      )}
    </Field>
  )
}
