// [STAY-1] Describes each cause under which `admin stays` counts jobs, and the step that would remove it.

import { mapped, openRecord, optional, text, type Shape } from '../base/shape.ts'
import { knownCause, type StayCause, type StayCode } from '../rules/jobs/stay-reasons.ts'
import { stayRows } from './stay-rows.ts'

const owner = "only the job's owner can change this"
const largerSite = `another site must allow such jobs; otherwise ${owner}`

type Texts = readonly [reason: string, fix: string]

const commonTexts: Readonly<Record<StayCode, Texts>> = {
  software_not_exported: [
    'software is not exported',
    'if its license allows copies, add its directory and its modulefiles to data.export_software, and set data.licensed_modules',
  ],
  software_licensed: [
    'software is licensed',
    'if its license allows copies, remove it from data.licensed_modules; or share a platform.stack with another site',
  ],
  software_unpacked: [
    'software cannot be packed',
    "if it is too large, raise staging.spool_max; the job's status or comment has the details",
  ],
  software_restricted: [
    'software is restricted to some users',
    'keep the restriction, which may enforce a license; such jobs can move between sites that share a platform.stack',
  ],
  software_of_users: [
    'software is in a directory of a user or a project',
    "the job's status or comment names it; add only that installation to data.export_software, and only if its owner and its license allow copies",
  ],
  software_untrusted: [
    'needs modulefiles that users can change',
    "if they belong to staff who install the site's software, name those in data.module_maintainers; otherwise the owner can submit with gridnode's sbatch",
  ],
  modules_unknown: ['modules are not known before the run', owner],
  system: ["needs this site's operating system", "run 'gridnode admin publish-system'"],
  site_mpi: [
    "uses this site's MPI on several nodes",
    'set platform.stack, if another site has the same software',
  ],
  site_addition: [
    'uses what a prolog or plugin adds',
    "run 'gridnode admin probe'; if the reason remains, only the job's owner can change it",
  ],
  node_name: [
    'names nodes, a node feature or a GPU type',
    'define the feature, GPU type, partition or node in platform.node_names',
  ],
  no_export: ['uses data that must not leave', 'remove the directory from data.no_export'],
  too_large: [
    'files are too large',
    'raise staging.share_max and staging.spool_max, or set them to "auto"',
  ],
  slow_transfer: ['the transfer would take longer than the wait', owner],
  unsent_file: ['uses a file or variable that is not sent', owner],
  changing_files: ['files change while the job waits', owner],
  coordination: ['depends on other jobs or tasks at this site', owner],
  job_option: ['has an option that only this site can apply', owner],
  restricted: ['submitted for this site only', owner],
  missed_software: [
    'an earlier run lacked software of this site',
    'data.export_software must include it, and the owner must load its module or name its path',
  ],
  missed_file: ['an earlier run lacked a file', owner],
  failed_elsewhere: ['a run at another site failed or was discarded', owner],
  submit_filter: [
    'the scheduler does not let owners change their jobs',
    "let the submit filter accept job holds and new begin times, or run 'gridnode overflow setup'",
  ],
  no_agent: [
    "a logout would end the owner's agent",
    'enable gridnode-agents.service on the login nodes',
  ],
  overflow_off: [
    'the owner does not use overflow',
    "run 'gridnode overflow on' for the user or the account",
  ],
  overflow_denied: [
    'the owner may not use the overflow partition',
    "change the partition's access lists in slurm.conf",
  ],
  overflow_closed: ['overflow is paused or not ready', "follow the advice of 'gridnode health'"],
  user_limit: [
    'waits at a limit that also counts forwarded jobs',
    'give the proxy partition a QOS with a higher limit',
  ],
  proxy_nodes: [
    'has more nodes than there are proxy nodes',
    "run 'gridnode overflow setup --nodes N'",
  ],
  proxy_files: [
    "the proxy machine cannot access the job's directory",
    "mount the users' file systems on the proxy machine",
  ],
  export_rule: ['the export rules exclude the other sites', 'change accounts.export'],
  unapproved: [
    'this site has not approved the site that could run it',
    "run 'gridnode sites federation approve SITE'",
  ],
  credit: [
    'this site lacks credit',
    'settle the balance, or ask another site to raise credit.limits',
  ],
  allowance: ['the allocation is too small', 'raise that of the user or the project'],
  budget: ["the job's budget is too small", owner],
  cpu: ['no other site has the CPU', `another site must offer it; otherwise ${owner}`],
  gpu: [
    'no other site has the GPUs',
    'if other models will do, map the type to a size such as "gpu:12gb" in platform.node_names',
  ],
  size: ['too large for the other sites', largerSite],
  time_limit: ['the time limit exceeds those of the other sites', largerSite],
  cvmfs: [
    'no other site has the CVMFS repository',
    'ask another site to mount it, and to list it in platform.cvmfs',
  ],
  host_ability: [
    'the other sites lack a feature',
    "ask another site to upgrade, and to follow the advice of 'gridnode admin probe'",
  ],
  no_host: [
    'no other site is allowed, or accepts the job',
    `add a site with 'gridnode admin invite'; otherwise ${owner}`,
  ],
  other: ['another reason', `${owner}; the job's status or comment has the details`],
}

/** By code. It includes the rows that have a code of their own. */
export const stayTexts: ReadonlyMap<string, Texts> = new Map([
  ...Object.entries(commonTexts),
  ...stayRows
    .filter(({ code }) => !Object.hasOwn(commonTexts, code))
    .map(({ code, reason, remedy }): [string, Texts] => [code, [reason, remedy]]),
])

/** The code may come from a user's spool or another program, so an unknown one counts as `other`. */
export function receivedCause(cause: Parameters<typeof knownCause>[0]): StayCause {
  return {
    ...knownCause(cause),
    ...(stayTexts.has(cause.code) && { code: cause.code as StayCode }),
  }
}

const sentShape = openRecord({
  code: text({ bytesMax: 64 }),
  subject: optional(text({ bytesMax: 256 })),
})

export const stayCauseShape: Shape<StayCause> = {
  ...mapped(sentShape, receivedCause),
  takes: 'a code and an optional subject',
}
