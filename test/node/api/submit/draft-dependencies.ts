// Resolves the dependencies of a draft without a daemon.

import { parseScript, type DraftContext } from '../../../../node/api/submit/job-draft.ts'
import { resolveDependencies } from '../../../../protocol/scripts/dependencies.ts'

/** @param named the ids of the user's jobs, by name */
export function dependenciesOf(
  draft: Parameters<typeof parseScript>[0],
  context: Parameters<typeof parseScript>[1],
  named: Readonly<Record<string, readonly string[]>> = {},
): DraftContext['after'] {
  const steps = resolveDependencies(parseScript(draft, context).layers.merged.dependencies)
  let step = steps.next()
  while (!step.done)
    step = steps.next(step.value.kind === 'id' ? [] : (named[step.value.name] ?? []))
  return step.value
}
