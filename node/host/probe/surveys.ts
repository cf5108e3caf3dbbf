// [FACT-1] Plans the further jobs of a probe, and collects the findings of all. These jobs only
// observe: one that fails or stays queued does not change the probe's result.

import type { Capacity } from '../../scheduler/capacity.ts'
import type { JobStart } from '../../scheduler/native/native-dialect.ts'
import type { Findings } from '../facts/known-facts.ts'
import { additionsIn, probedNode } from '../facts/survey.ts'
import type { Target } from './targets.ts'
import type { TestJob } from './test-job.ts'

const prologsName = 'the prologs'
const kindsMax = 32

/** @param accepted the requests that the scheduler has accepted, the cheapest first */
export function surveyTargets(
  capacity: Capacity,
  accepted: readonly Target[],
  start: JobStart | undefined,
): Target[] {
  const mayAdd =
    start && (start.hasPlugins || start.exporting.length + start.privateDirectories.length > 0)
  return [
    ...(mayAdd && accepted[0] ? prologTargets(accepted[0]) : []),
    ...kindTargets(capacity, accepted),
  ]
}

export function findingsOf(
  jobs: readonly TestJob[],
  start: JobStart | undefined,
  epochMs: number,
): Findings & { readonly unexamined: readonly string[] } {
  const reportsOf = (all: readonly TestJob[]) => all.flatMap((job) => job.report() ?? [])
  const ofPrologs = jobs.filter(({ plan }) => plan.target.name === prologsName)
  const isComplete = ofPrologs.length > 0 && ofPrologs.every((job) => job.report())
  const variables = isComplete && additionsIn(reportsOf(ofPrologs), start!.privateDirectories)
  const unexamined = jobs
    .filter((job) => job.plan.isSurvey && !job.report())
    .map((job) => job.view())
    .map(({ name, checks }) => `${name}: ${checks[0]?.text ?? 'a job did not finish in time'}`)
  if (isComplete && !variables) unexamined.push(`${prologsName}: they set too many variables`)
  return {
    nodes: reportsOf(jobs).flatMap((report) => probedNode(report) ?? []),
    ...(variables && { additions: { digest: start!.digest ?? '', epochMs, variables } }),
    unexamined: [...new Set(unexamined)],
  }
}

/** Returns requests that tell the CPUs of a task, those of the job, and a constant apart. */
function prologTargets(base: Target): Target[] {
  const least = base.resources.coresPerTask
  const shapes = [
    { count: least, coresEach: 1 },
    { count: least, coresEach: 2 },
    { count: 2 * least, coresEach: 1 },
  ]
  return shapes.map((processes) => ({
    ...base,
    name: prologsName,
    resources: {
      ...base.resources,
      processes,
      coresPerTask: processes.count * processes.coresEach,
    },
  }))
}

/** Returns a request for each kind of node that the accepted requests reach, if there are several. */
function kindTargets({ nodeGroups = [] }: Capacity, accepted: readonly Target[]): Target[] {
  const reached = nodeGroups.filter(({ queues }) =>
    accepted.some(({ reaches = '' }) => queues.includes(reaches)),
  )
  if (reached.length < 2) return []
  return reached.slice(0, kindsMax).flatMap((group) => {
    const [type] = group.gpuTypes
    const own = accepted.filter(({ reaches = '' }) => group.queues.includes(reaches))
    const base =
      own.find(({ resources }) => type !== undefined && resources.gpusPerTask) ??
      own.find(({ resources }) => !resources.gpusPerTask)
    if (!base) return []
    const others = reached.flatMap((one) => (one === group ? [] : one.nodes))
    const resources = {
      ...base.resources,
      ...(type && base.resources.gpusPerTask && { gpuModel: type }),
      nodeSelectors: [{ kind: 'exclude', value: others.join(',') } as const],
    }
    return { ...base, name: `the nodes like ${group.nodes[0]}`, resources }
  })
}
