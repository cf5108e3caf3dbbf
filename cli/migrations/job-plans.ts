// Converts the plans of waiting jobs, whose facts were variables up to version 0.7.0. [STATE-4] Those
// variables stay beside the new fields, and the task merely has them in its environment.

import { serialize } from 'node:v8'
import { factsInVariables } from '../../protocol/rules/jobs/job-format-1.ts'
import type { JobOptions } from '../../protocol/scripts/options/job-options.ts'
import type { NativeRecord, TravelPlan } from '../batch/native/native-records.ts'
import { readTable, replace, type Step } from './step.ts'

export const jobPlans: Step = {
  format: 1,
  changes: (terminal) =>
    ['native', 'forwarding']
      .flatMap((table) => readTable<NativeRecord>(terminal, table))
      .flatMap(({ path, value }) => {
        const { plan } = value
        if (!plan || plan.variables.facts) return []
        const apply = (): void =>
          replace(terminal, path, serialize({ ...value, plan: converted(plan) }))
        return { paths: [path], apply }
      }),
}

function converted(plan: TravelPlan): TravelPlan {
  const { options } = plan.batch
  const { slots, implied_tasks: implied, signal, process } = factsOf(options)
  return {
    ...plan,
    variables: { ...plan.variables, facts: factsOf(plan.variables) },
    batch: {
      ...plan.batch,
      options: {
        ...options,
        ...(slots && { slots }),
        ...(implied && { hasImpliedTasks: true }),
        ...(signal && { warningSignal: signal }),
        ...(process?.umask !== undefined && { umask: process.umask }),
      },
    },
  }
}

function factsOf({ runVariables = [], environment = [] }: JobOptions) {
  const all = [...runVariables, ...environment]
  return factsInVariables(
    all.flatMap(({ name, value }) => (value === undefined ? [] : { name, value })),
  )
}
