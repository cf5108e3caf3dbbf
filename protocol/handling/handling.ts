// [HANDLE-1] Decides how a job runs at its home, whether it may leave, whether its runs are checked, and
// what follows an invalid one. In each table, the first row that applies decides.

import type { StayCode } from '../rules/jobs/stay-reasons.ts'
import type { JobFacts, ProxyFacts, Stay } from './job-facts.ts'
import { stayRows, type StayRow } from './stay-rows.ts'

export interface Handling {
  /**
   * `native`, `translated`: the home's scheduler has the job. `in_place`: the daemon runs it in the real
   * directories. `never`: the job excludes its home.
   */
  readonly atHome: 'native' | 'translated' | 'in_place' | 'copy' | 'never'
  /** [OWNER-1] The daemon runs it with its owner's access. */
  readonly asOwner: boolean
  /** Empty if the job may leave. */
  readonly stays: readonly Stay[]
  /** Set for a declared job. Any other is checked. */
  readonly unchecked: UncheckedCode | undefined
  readonly ifInvalid: 'run_at_home' | 'fail'
  /** Why it cannot be submitted: it is not declared, and can neither be checked nor run in place. */
  readonly refusal?: string
}

interface Rule {
  /** A clause that follows "because". */
  readonly reason: string
  applies(job: JobFacts, atHome: Handling['atHome']): boolean | undefined
  /** The submission prints no note, because it would be the same for all of its owner's jobs. */
  readonly isQuiet?: true
}

/** [NATIVE-1] These jobs go to the daemon, although the home's scheduler could get them. */
export const bypassRows: readonly Rule[] = [
  {
    reason:
      'it has an option that only gridnode applies, such as #GRID --image, --cores or --require',
    applies: ({ queue }) => queue?.hasOwnOptions,
  },
  {
    reason: 'it loads a module that only other sites have',
    applies: ({ queue }) => queue?.needsOtherSite,
  },
  { reason: 'it names sites with --clusters', applies: ({ queue }) => queue?.namesSites },
  {
    reason:
      'it names a site that accepts no siblings or a queue of gridnode, or exceeds your allocation',
    applies: ({ queue }) => queue?.needsHomeQueue,
  },
]

/** [MISS-1] These jobs are declared: they get their listed inputs, and have no other promise. */
export const uncheckedRows = {
  no_files: {
    reason: 'it has no script or directory whose files gridnode chooses',
    applies: ({ home, plan }) => home?.hasNoDirectory || plan?.isBare,
    isQuiet: true,
  },
  turned_off: {
    reason: 'GRIDNODE_BATCH_CHECK is off',
    applies: ({ env }) => env['GRIDNODE_BATCH_CHECK'] === 'off',
    isQuiet: true,
  },
  image: { reason: 'it runs in an image', applies: ({ options }) => options.image !== undefined },
  listed: {
    reason: "it comes from 'gridnode submit' with --in, --each or --no-share",
    applies: ({ way, home, options }) => way === 'submit' && (home?.hasInputs || options.noShare),
    isQuiet: true,
  },
  // Its parent has --may-submit, and its files do not last until the check.
  in_task: {
    reason: "another job has submitted it with 'gridnode submit'",
    applies: ({ way, env }) => way === 'submit' && !!env['GRIDNODE_CONTRACT'],
  },
} as const satisfies Record<string, Rule>

export type UncheckedCode = keyof typeof uncheckedRows

export function handlingOf(job: JobFacts): Handling {
  const atHome = atHomeOf(job)
  const applies = ([, row]: [string, Rule]): boolean => row.applies(job, atHome) === true
  const [unchecked] = Object.entries(uncheckedRows).find(applies) ?? []
  const rows = stayRows.filter(({ scope }) => isInScope(scope, job, atHome))
  const refusal = !unchecked && !mayRunInPlace({ atHome }) && refusalOf(job)
  return {
    atHome,
    asOwner: atHome === 'in_place' || (atHome === 'copy' && runsAsOwner(job)),
    stays: [...(job.plan?.obstacles ?? []), ...staysOf(rows, job, unchecked === undefined)],
    unchecked: unchecked as UncheckedCode | undefined,
    ifInvalid: mayRunInPlace({ atHome }) && job.options.rerun !== false ? 'run_at_home' : 'fail',
    ...(refusal && { refusal }),
  }
}

/** Returns whether the job can fall back on a run in the real directories. */
export function mayRunInPlace({ atHome }: Pick<Handling, 'atHome'>): boolean {
  return isScheduled({ atHome }) || atHome === 'in_place'
}

export function isScheduled({ atHome }: Pick<Handling, 'atHome'>): boolean {
  return atHome === 'native' || atHome === 'translated'
}

export function bypassOf(job: JobFacts): string | undefined {
  return bypassRows.find((row) => row.applies(job, 'copy'))?.reason
}

/** [ADMIT-2] Returns why a job can have no proxy. The service knows nothing else of it. */
export function proxyStayOf(proxy: ProxyFacts): Stay | undefined {
  const rows = stayRows.filter(({ scope }) => scope === 'proxy')
  return staysOf(rows, { way: 'overflow', options: {}, env: {}, site: '', proxy })[0]
}

function atHomeOf(job: JobFacts): Handling['atHome'] {
  const { way, options, site, queue } = job
  const { place, sites = [] } = options
  if (way === 'overflow' || job.isQueued) return 'native'
  if (place === 'remote' || (sites.length > 0 && !sites.some((one) => one === site))) return 'never'
  if (queue && bypassOf(job) === undefined) return queue.kind
  return way === 'batch' && runsAsOwner(job) ? 'in_place' : 'copy'
}

function runsAsOwner({ way, home, options }: JobFacts): boolean {
  // The links of a job with data lead into the cache, which only a sandbox or view protects.
  const needsSandbox = home?.hasData || options.image !== undefined
  // Its owner lets such an array leave, where a task could not continue from one in place.
  const isSerialAnywhere =
    way === 'batch' && options.array?.atOnce === 1 && options.place === 'anywhere'
  return !!home?.isOwnAccount && !needsSandbox && !home.needsOwnDirectory && !isSerialAnywhere
}

function refusalOf(job: JobFacts): string | undefined {
  const row = stayRows.find((one) => one.preventsCheck && one.applies(job, true))
  const reason = row?.reason ?? job.plan?.whyUnrecorded
  if (reason === undefined) return undefined
  const advice =
    job.way === 'submit'
      ? 'list its inputs with --in, or add --no-share if it has none'
      : 'set GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off'
  return `the job cannot be checked for missed files: ${reason}; to run it unchecked, ${advice}`
}

function isInScope(scope: StayRow['scope'], { way }: JobFacts, atHome: Handling['atHome']) {
  const jobs: Record<StayRow['scope'], boolean> = {
    all: true,
    returning: mayRunInPlace({ atHome }),
    scheduled: isScheduled({ atHome }),
    queue: isScheduled({ atHome }) && way === 'batch',
    overflow: way === 'overflow',
    proxy: way === 'overflow',
    in_place: atHome === 'in_place',
  }
  return jobs[scope]
}

function staysOf(rows: readonly StayRow[], job: JobFacts, isChecked?: boolean): Stay[] {
  return rows.flatMap((row) => {
    const applies = row.applies(job, isChecked)
    if (!applies) return []
    const { code, reason, remedy, isQuiet } = row
    // stay-causes.ts accepts the codes of all rows.
    const cause = { code: code as StayCode }
    const text = `${applies === true ? reason : applies}; ${remedy}`
    return { cause, text, ...(isQuiet && { isQuiet }) }
  })
}
