// Maps the reason codes of a pending job to the closest Slurm equivalents, from "Job reason codes"
// in squeue(1) and "Resource Limits".

import type { WaitReason } from '../../../protocol/rules/jobs/wait-reason.ts'

export const pendingReasons: Readonly<Record<WaitReason, string>> = {
  auction: 'Resources',
  resources: 'Resources',
  witnesses: 'Resources',
  // Slurm uses this for a request that exceeds the nodes of a partition.
  cores: 'PartitionConfig',
  memory: 'PartitionConfig',
  gpus: 'PartitionConfig',
  nodes: 'PartitionNodeLimit',
  walltime: 'PartitionTimeLimit',
  licences: 'Licenses',
  ability: 'BadConstraints',
  requirements: 'BadConstraints',
  gpu_model: 'BadConstraints',
  placement: 'BadConstraints',
  account: 'AccountNotAllowed',
  unapproved: 'AccountNotAllowed',
  // Spending limits per job, per user or project, and for the entire home site.
  budget: 'AssocMaxBillingMinutesPerJob',
  too_dear: 'AssocMaxBillingPerJob',
  allowance: 'AssocGrpBillingMinutes',
  credit: 'QOSGrpBillingMinutes',
  site_unavailable: 'ReqNodeNotAvail',
  too_late: 'DeadLine',
  held: 'JobHeldUser',
  dependency: 'Dependency',
  inputs: 'Dependency',
  begin_time: 'BeginTime',
  task_limit: 'JobArrayTaskLimit',
  queue_limit: 'QOSGrpJobsLimit',
  queue_user_limit: 'QOSMaxJobsPerUserLimit',
  queue_closed: 'PartitionDown',
  queue_removed: 'PartitionInactive',
  priority: 'Priority',
}
