// Merges the options of a resubmission with those of the earlier job.

import type { ResubmissionResponse } from '../../../../protocol/api/drafts.ts'
import { shellWord } from '../../../../protocol/base/shell-word.ts'
import { isUrl, withoutQuery } from '../../../../protocol/scripts/options/data-options.ts'
import type { Arguments } from '../../../base/arguments.ts'
import { jobOptionTable } from '../../../submit/option-help.ts'
import { isJobOption } from '../../../submit/submission-record.ts'

type Given = Arguments['given']

/** The options whose values are paths on this machine, or need the user's credentials. */
export const fileOptions = ['in', 'each', 'image', 'share', 'no-share', 'out-to']

/** Options that also replace another option. */
const replaced: Readonly<Record<string, string>> = { sites: 'place', array: 'each', each: 'array' }

/** A value replaces the earlier one, or is added to it if the option is repeatable. */
export function withChanges(earlier: Given, changes: Given): Given {
  const isOverridden = (old: Given[number]): boolean =>
    changes.some(({ name, value }) =>
      name === old.name
        ? jobOptionTable[name]?.kind !== 'list' || value === old.value
        : replaced[name] === old.name,
    )
  return [
    ...earlier.filter((old) => !isOverridden(old)),
    ...changes.filter(
      ({ name, value }) => isJobOption(name) && !(name === 'after' && value === 'none'),
    ),
  ]
}

/** Returns the options that follow from the job's current state rather than from its command. */
export function currentOptions(stored: ResubmissionResponse | undefined, args: Arguments): Given {
  const { altered = [], nodes = 1 } = stored?.original ?? {}
  // By itself, --cores would replace the nodes that a scheduler's directives request.
  const changesCores = args.flag('cores') || args.flag('cpus')
  return changesCores && nodes > 1 ? [...altered, { name: 'nodes', value: String(nodes) }] : altered
}

/** Formats options for a note, without the values that may be secrets. */
export function optionsText(given: Given): string {
  return given
    .map(({ name, value }) => {
      const option = `--${jobOptionTable[name]?.shownAs ?? name}`
      if (value === undefined) return option
      const shown =
        name === 'env' ? value.split('=')[0]! : isUrl(value) ? withoutQuery(value) : value
      return `${option} ${shellWord(shown)}`
    })
    .join(' ')
}
