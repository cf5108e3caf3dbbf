// [HANDLE-2] Lists the reasons for which a job stays at its home, in the order in which they are shown.
// `quote`, `status`, Slurm's comment, `admin stays` and docs/reference/stays.md all come from these rows.

import { rangesSize } from '../base/ranges.ts'
import type { JobFacts, QueueFacts } from './job-facts.ts'

/** The jobs to which a row applies. The manual has these words. */
export const scopes = {
  all: 'all',
  returning: 'able to run in place',
  scheduled: "in the cluster's scheduler",
  queue: "batch commands, in the cluster's scheduler",
  overflow: 'overflow',
  /** The root service evaluates these before any file of the user is read. They get only `proxy`. */
  proxy: 'overflow',
  in_place: 'batch commands, run in place by the daemon',
} as const

export interface StayRow {
  /** `admin stays` counts the job under it. A code that is not in `stayCodes` gets a line of its own. */
  readonly code: string
  readonly scope: keyof typeof scopes
  /** A clause that completes "The job stays because". */
  readonly reason: string
  /** Users see it after the reason. */
  readonly remedy: string
  /** A string is a more specific `reason`. */
  applies(job: JobFacts, isChecked?: boolean): boolean | string | undefined
  /** See `Stay`. */
  readonly isQuiet?: true
  /** A job that cannot run in place is refused, unless it is declared. */
  readonly preventsCheck?: true
}

const withoutOption = 'submit it without that option'
const moreProxies = "ask your administrator to run 'gridnode overflow setup'"
const serialArray = {
  code: 'coordination',
  reason: 'its tasks run one at a time',
  remedy: "raise the array's limit, if the tasks are independent",
}

export const stayRows: readonly StayRow[] = [
  {
    code: 'job_option',
    scope: 'queue',
    reason: 'gridnode cannot interpret one of its options',
    remedy: withoutOption,
    applies: ({ queue }) => queue?.refusal,
  },
  {
    code: 'restricted',
    scope: 'scheduled',
    reason: 'it is restricted to this site',
    remedy: 'remove --sites',
    applies: ({ options: { place, sites = [] }, site }) =>
      place === 'home' || (sites.length === 1 && sites[0] === site),
  },
  {
    ...serialArray,
    scope: 'queue',
    applies: ({ options: { array } }) => array?.atOnce === 1 && rangesSize(array.tasks) > 1,
  },
  {
    code: 'job_option',
    scope: 'queue',
    reason: 'it starts in the home directory',
    remedy: 'add -cwd',
    applies: (job) => startsInHomeDirectory(job, 'grid_engine'),
  },
  {
    code: 'job_option',
    scope: 'queue',
    reason: 'it uses a reservation at this site',
    remedy: withoutOption,
    applies: (job) => native(job)?.hasReservation,
  },
  {
    code: 'job_option',
    scope: 'queue',
    reason: 'its #BSUB lines are in a command',
    remedy: "submit it with 'bsub < FILE'",
    // With LSB_BSUB_PARSE_SCRIPT, bsub reads the directives of a file that is given as a command.
    applies: (job) =>
      native(job, 'lsf')?.hasOperands && /^[ \t]*#[ \t]*BSUB/m.test(job.queue!.script),
  },
  {
    code: 'job_option',
    scope: 'queue',
    reason: "LSF names its tasks' output files",
    remedy: 'give a pattern such as -o logs/%J.%I.out',
    // volclava packs the ID and the index into one number.
    applies: (job) =>
      job.options.array &&
      native(job, 'lsf')?.streams.some(
        (one) => ![job.options.stdoutPath, job.options.stderrPath, ''].includes(one),
      ),
  },
  {
    code: 'job_option',
    scope: 'queue',
    reason: 'it runs in the home directory',
    remedy: 'add cd $PBS_O_WORKDIR',
    applies: (job) =>
      (startsInHomeDirectory(job, 'pbs') || startsInHomeDirectory(job, 'torque')) &&
      !/\b(cd|pushd|chdir)\b/.test(job.queue!.script),
  },
  {
    code: 'restricted',
    scope: 'queue',
    reason: 'GRIDNODE_BATCH_HELPER is off',
    remedy: 'unset that variable',
    applies: ({ env }) => env['GRIDNODE_BATCH_HELPER'] === 'off',
  },
  {
    code: 'no_agent',
    scope: 'queue',
    reason: 'a logout would end your agent',
    remedy: "run 'loginctl enable-linger', or ask for gridnode-agents.service",
    applies: ({ queue }) => queue?.diesAtLogout,
  },
  {
    code: 'job_option',
    scope: 'proxy',
    reason: 'it was not submitted with your primary group',
    remedy: 'submit it without newgrp or sg',
    applies: ({ proxy }) => proxy && !proxy.hasPrimaryGroup,
  },
  {
    code: 'node_name',
    scope: 'proxy',
    reason: 'it names nodes of this cluster',
    remedy: 'remove --nodelist',
    applies: ({ proxy }) => proxy?.namesNodes,
  },
  // While a task returns, Slurm would start the next one before it.
  { ...serialArray, scope: 'proxy', applies: ({ proxy }) => proxy?.isSerialAtHome },
  {
    code: 'proxy_nodes',
    scope: 'proxy',
    reason: 'it requests more than half as many entire nodes as the overflow partition has',
    remedy: `remove --exclusive, or ${moreProxies}`,
    applies: ({ proxy }) =>
      proxy &&
      proxy.wholeNodes > proxy.wholeNodesMax &&
      `it requests more than ${proxy.wholeNodesMax} entire nodes (--exclusive)`,
  },
  {
    code: 'proxy_nodes',
    scope: 'proxy',
    reason: 'the proxy nodes lack its features',
    remedy: `remove --constraint, or ${moreProxies}`,
    applies: ({ proxy }) => proxy && !proxy.proxiesHaveFeatures,
  },
  {
    code: 'proxy_nodes',
    scope: 'proxy',
    reason: 'it has more nodes than the overflow partition',
    remedy: moreProxies,
    applies: ({ proxy }) =>
      proxy && proxy.nodes > proxy.proxyNodes && `it has more than ${proxy.proxyNodes} nodes`,
  },
  {
    code: 'proxy_nodes',
    scope: 'proxy',
    reason: 'it needs more CPUs, sockets, memory or GPUs on one node than a proxy node has',
    remedy: `request less of each node; if another site has such nodes, ${moreProxies}`,
    applies: ({ proxy }) =>
      proxy?.excess &&
      `it needs ${proxy.excess.requested} ${proxy.excess.unit} on one node, and a proxy node has ${proxy.excess.available}`,
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'it uses licenses of this cluster',
    remedy: withoutOption,
    applies: ({ slurm }) => !!slurm?.fields.Licenses,
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'it uses a reservation of this cluster',
    remedy: withoutOption,
    applies: ({ slurm }) => !!slurm?.fields.Reservation,
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'it is a heterogeneous job',
    remedy: 'submit its components as separate jobs',
    applies: ({ slurm }) => !!slurm?.fields.HetJobID,
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'it uses a container runtime of this cluster',
    remedy: "submit it with gridnode's sbatch and #GRID --image",
    applies: ({ slurm }) => !!slurm?.fields.Container,
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'it uses a burst buffer',
    remedy: withoutOption,
    applies: ({ slurm }) => !!slurm?.fields.BurstBuffer,
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'it reads standard input from a file (--input)',
    remedy: 'redirect the input in the script',
    applies: ({ slurm }) => slurm && slurm.stdin !== '/dev/null',
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'an argument is not valid UTF-8',
    remedy: 'put it into the script',
    applies: ({ slurm }) => slurm?.args.some((one) => one.includes('\uFFFD')),
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'it uses an option of a SPANK plugin',
    remedy: withoutOption,
    applies({ slurm, env }) {
      const name = slurm && Object.keys(env).find((one) => one.includes('_SLURM_SPANK_OPTION_'))
      return name && `it uses the plugin option ${name.replace(/.*_OPTION_/, '')}`
    },
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'it uses a generic resource other than GPUs',
    remedy: withoutOption,
    applies({ slurm }) {
      const other = slurm?.resources.find((one) => !/^(gpu|cpu)(:|$)/.test(one))
      return other && `it uses the resource ${other} of this cluster`
    },
  },
  {
    code: 'proxy_files',
    scope: 'overflow',
    reason: 'the proxy machine cannot access its directory',
    remedy: 'submit it from another file system',
    applies: ({ slurm }) =>
      slurm?.hiddenDirectory && `the proxy machine cannot access ${slurm.hiddenDirectory}`,
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: 'the script is not a text file',
    remedy: 'start the program from a script',
    applies: ({ slurm }) => slurm && !slurm.isText,
  },
  {
    code: 'site_addition',
    scope: 'overflow',
    reason: "it uses another scheduler's variable, such as PBS_JOBID",
    remedy: "use Slurm's variable",
    applies: ({ slurm }) =>
      slurm?.unsendableVariable && `it uses $${slurm.unsendableVariable} of this cluster`,
  },
  {
    code: 'job_option',
    scope: 'overflow',
    reason: "it has #GRID options that only gridnode's own commands apply",
    remedy: "submit it with gridnode's sbatch",
    // Images and remote data would also run the user's programs on the proxy machine.
    applies: ({ slurm }) => slurm?.hasOwnOptions,
  },
  {
    code: 'polled_partition',
    scope: 'overflow',
    reason: 'Nextflow looks for it only in the partitions of its queue',
    remedy: 'set executor.queueGlobalStatus = true in nextflow.config',
    applies: ({ slurm, options }) =>
      options.place !== 'anywhere' &&
      slurm?.polledPartitions &&
      `Nextflow looks for it only in ${slurm.polledPartitions}, and would lose it`,
  },
  {
    code: 'coordination',
    scope: 'in_place',
    reason: 'it depends on jobs that run at this site',
    remedy: 'submit it after they have ended',
    applies: ({ home }) => home?.hasParentsAtHome,
    isQuiet: true,
  },
  {
    code: 'no_host',
    scope: 'in_place',
    reason: 'no other site is allowed to run it',
    remedy: 'remove --sites, or ask your administrator to add a site',
    applies: ({ home }) => home?.isAlone,
    isQuiet: true,
  },
  {
    code: 'unsent_file',
    scope: 'returning',
    reason: 'it uses a variable that looks like a secret',
    remedy:
      "to send it, name it in --export, -v or --env; if the job does not need it, make 'unset NAME' its first command",
    applies: ({ plan }) =>
      plan?.withheldVariable && `it uses the variable ${plan.withheldVariable}, which is not sent`,
  },
  {
    code: 'unsent_file',
    scope: 'returning',
    reason: 'one of its variables is too large to send',
    remedy: 'unset that variable, or pass its value in a file',
    applies: ({ plan }) =>
      plan?.unfitVariable && `the variable ${plan.unfitVariable} cannot be sent`,
  },
  {
    code: 'debugger',
    scope: 'returning',
    reason: 'it runs a debugger, a tracer or a leak checker, which cannot work in a checked run',
    remedy: 'remove that command, or set GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off',
    // [HOST-6] The host would stop the run.
    applies: ({ plan }, isChecked) => plan?.usesDebugger && isChecked,
    preventsCheck: true,
  },
  {
    code: 'job_option',
    scope: 'returning',
    reason: 'it has --may-submit, and an invalid run could not recall the jobs that it submits',
    remedy: 'set GRIDNODE_SHARE=. GRIDNODE_BATCH_CHECK=off',
    applies: ({ options }, isChecked) => options.maySubmit !== undefined && isChecked,
    preventsCheck: true,
  },
  {
    code: 'profiler',
    scope: 'returning',
    reason: 'it runs a profiler that reads hardware counters, which other sites may not permit',
    remedy: 'remove that command',
    applies: ({ plan }) => plan?.usesProfiler,
  },
]

/** A translated job does not depend on how the scheduler reads its directives. */
function native({ queue }: JobFacts, dialect = queue?.dialect): QueueFacts | undefined {
  return queue?.kind === 'native' && queue.dialect === dialect ? queue : undefined
}

function startsInHomeDirectory(job: JobFacts, dialect: QueueFacts['dialect']): boolean {
  return (
    native(job, dialect)?.isInHomeDirectory === false && job.options.workDirectory === undefined
  )
}
