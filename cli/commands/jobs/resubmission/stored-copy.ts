// Prepares a job from the script and the inputs that the home has stored, as the web console does.

import type { ResubmissionResponse } from '../../../../protocol/api/drafts.ts'
import type { Ranges } from '../../../../protocol/base/ranges.ts'
import { shaped } from '../../../../protocol/base/shape.ts'
import { factsOf } from '../../../../protocol/rules/jobs/job-facts.ts'
import { decodeVariables } from '../../../../protocol/rules/jobs/job-variables.ts'
import { jobDocumentShape } from '../../../../protocol/rules/jobs/job.ts'
import { arrayVariables } from '../../../../protocol/scripts/array-variables.ts'
import { readDirectives } from '../../../../protocol/scripts/directives.ts'
import type { Context } from '../../../base/command.ts'
import { failure, usageFailure } from '../../../base/failure.ts'
import { noLine } from '../../../base/progress.ts'
import { constraintsOf } from '../../../submit/constraints.ts'
import { jobDocument } from '../../../submit/job-request.ts'
import {
  checkExpressions,
  commandLineOptions,
  mergedOptions,
  refusedText,
  ScriptRefused,
} from '../../../submit/job-script.ts'
import { withNodeSize } from '../../../submit/node-size.ts'
import type { PreparedJob } from '../../../submit/prepared-job.ts'
import { beginEpochMs, findParents } from '../../../submit/start-conditions.ts'
import { currentOptions, fileOptions, withChanges } from './changed-options.ts'
import { withTasks } from './select-tasks.ts'

/** @param instead the command that submits the user's own files, for error messages */
export async function prepareStoredCopy(
  context: Context,
  stored: ResubmissionResponse | undefined,
  { tasks, instead }: { readonly tasks: Ranges | undefined; readonly instead: string },
): Promise<PreparedJob> {
  const { args, terminal } = context
  const parsed = shaped(jobDocumentShape, stored?.original?.document)
  if (!stored || !parsed.ok || stored.inputsGone) {
    throw failure(
      'not_found',
      `the site cannot provide a copy of the job and its inputs; use '${instead}'`,
    )
  }
  if (stored.original?.needsUser) {
    throw failure('conflict', `the job's remote data must be resolved again; use '${instead}'`)
  }
  const option = fileOptions.find((name) => args.flag(name))
  if (option)
    throw usageFailure(`--${option} cannot change the stored copy of a job; use '${instead}'`)
  const earlier = parsed.value
  const { script, dialect } = earlier
  const outdated = args.flag('array') ? arrayVariables(dialect, []).map(([name]) => name) : []
  const copied = stored.options.filter(
    ({ name, value }) => name !== 'env' || !outdated.includes(value.split('=')[0]!),
  )
  const given = withChanges(withChanges(copied, currentOptions(stored, args)), args.given)
  const { overrides } = commandLineOptions({ given })
  const read = await withNodeSize(context, (node) =>
    readDirectives(script, { dialect, overrides, node }),
  )
  if (!read.ok)
    throw usageFailure(refusedText(new ScriptRefused(earlier.name, script, read.refusal)))
  const { merged } = await mergedOptions({ ...context, args: { ...args, given } }, read.value)
  await checkExpressions(merged)
  const { inherited } = decodeVariables(earlier)
  const variables = { wholeEnvironment: false, inheritedVariables: [...inherited.keys()] }
  const retained = [...inherited].filter(([name]) => !args.list('env').includes(name))
  // The new job derives its layout again, and its redirections if other variables may change them.
  const { slots: _, implied_tasks: __, redirections, check, ...kept } = factsOf(earlier)
  // Only the command that has chosen a job's files can judge its runs.
  const unjudged = check?.filter((one) => one !== 'waits' && one !== 'required')
  const facts = {
    ...kept,
    ...(unjudged && { check: unjudged }),
    ...(redirections && !args.flag('env') && { redirections }),
  }
  // A script that selects nodes stays at its home without an option that says so.
  const options = withTasks(
    { place: earlier.place, ...merged, ...variables, facts },
    tasks,
    dialect,
  )
  const after = await findParents(context, options.dependencies)
  const now = terminal.nowEpochMs()
  const manifest = { files: [], directories: [] }
  return {
    options,
    data: undefined,
    // Nothing is uploaded.
    snapshot: { treeHash: '', sizeBytes: 0, manifest, files: 0, chunks: new Map() },
    line: noLine,
    constraints: constraintsOf(options, now),
    returning: undefined,
    describe: (user, nonce) =>
      jobDocument({
        options,
        fallbackName: earlier.name,
        script,
        args: earlier.args,
        inputs: { treeHash: earlier.inputs, sizeBytes: earlier.inputs_bytes },
        data: earlier.data,
        user,
        nonce,
        env: { ...terminal.env, ...Object.fromEntries(retained) },
        dialect,
        after,
        beginEpochMs: beginEpochMs(options.begin, now),
        seenAt: earlier.seen_at,
        roots: earlier.roots,
        platform: earlier.platform,
      }),
  }
}
