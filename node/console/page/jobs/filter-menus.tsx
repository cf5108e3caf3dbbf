// Drop-down menus that edit the job filter text.

import type { JobValues } from '../../../../protocol/api/console.ts'
import { stateFilters } from '../../../../protocol/api/state-filter.ts'
import { capitalized, grouped } from '../shared/format.ts'
import type { Rendered } from '../shared/html.ts'
import { useResponse } from '../shared/live.ts'
import { filterValue, withFilterValue, type Field } from './filter-syntax.ts'

const pollIntervalMs = 60_000

export function FilterMenus({
  text,
  whose,
  write,
}: {
  text: string
  whose: string
  write: (text: string) => void
}): Rendered {
  const { value } = useResponse('GET /v1/view/jobs/values', {
    query: { whose },
    everyMs: pollIntervalMs,
  })
  const menu = (field: Field, choices: readonly (readonly [string, string])[]): Rendered => {
    const now = filterValue(text, field)
    const isOther = now !== '' && !choices.some(([choice]) => choice === now)
    return (
      <label key={field}>
        <span>{capitalized(field)}</span>
        <select
          value={now}
          aria-label={field}
          onChange={(event) => write(withFilterValue(text, field, event.currentTarget.value))}
        >
          <option value="">Any</option>
          {isOther && <option value={now}>{now}</option>}
          {choices.map(([choice, shown]) => (
            <option key={choice} value={choice}>
              {shown}
            </option>
          ))}
        </select>
      </label>
    )
  }
  const counted = (field: keyof JobValues): readonly (readonly [string, string])[] =>
    (value?.[field] ?? []).map(({ value: one, jobs }) => [one, `${one} (${grouped(jobs)})`])
  return (
    <div class="form menus" role="group" aria-label="job filters">
      {menu(
        'state',
        stateFilters.map((state) => [state, capitalized(state.replace('-', ' '))]),
      )}
      {(['site', 'queue', 'project'] as const).map((field) =>
        (value && value[field].length > 0) || filterValue(text, field) !== ''
          ? menu(field, counted(field))
          : '',
      )}
    </div>
  )
}
