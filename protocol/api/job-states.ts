// The states of jobs and tasks, as the API names them.

export const jobStates = [
  'waiting',
  'held',
  'auctioning',
  'active',
  'done',
  'failed',
  'cancelled',
  'expired',
] as const

export const taskStates = [
  'waiting',
  'held',
  'queued',
  'running',
  'suspended',
  'returning',
  'done',
  'failed',
  'cancelled',
] as const
