// Lists the facts of a job that travel as variables in its `environment`, because released hosts reject
// a document with a new key. A version before `since` merely sets the variable for the task.

interface CarriedField {
  readonly name: `GRIDNODE_${string}`
  /** The first version that reads it. */
  readonly since: `0.${number}`
  readonly value: string
}

export const carriedFields = {
  // [JOB-5]
  namedEntry: {
    name: 'GRIDNODE_NAMED',
    since: '0.3',
    value: 'The names of the variables that the user has named, separated by spaces.',
  },
  // [JOB-5]
  moreEntry: {
    name: 'GRIDNODE_MORE_',
    since: '0.3',
    value: 'With a number appended: the parts of the variables that do not fit the list.',
  },
  slotsVariable: {
    name: 'GRIDNODE_SLOTS',
    since: '0.1',
    value: 'The processes on each kind of node, as NODESxPROCESSES, separated by spaces.',
  },
  signalVariable: {
    name: 'GRIDNODE_SIGNAL',
    since: '0.1',
    value: "A signal before the time limit, in the syntax of sbatch's --signal.",
  },
  // [FED-1]
  gatewayVariable: {
    name: 'GRIDNODE_GATEWAY_SITE',
    since: '0.3',
    value: 'The gateway site that has submitted the job.',
  },
  processVariable: {
    name: 'GRIDNODE_PROCESS',
    since: '0.4',
    value: "The submitter's umask and resource limits.",
  },
  propagateVariable: {
    name: 'GRIDNODE_PROPAGATE',
    since: '0.4',
    value: "The value of sbatch's --propagate, for the batch commands, which read the limits.",
  },
  umaskVariable: {
    name: 'GRIDNODE_UMASK',
    since: '0.4',
    value: "The value of qsub -W umask, which overrides the submitter's.",
  },
  redirectionsVariable: {
    name: 'GRIDNODE_REDIRECTIONS',
    since: '0.4',
    value:
      "The files to which the job's scripts append. Version 0.4.0 lists only those of helper scripts.",
  },
  // [MISS-1]
  lookupsVariable: {
    name: 'GRIDNODE_RECORD_LOOKUPS',
    since: '0.5',
    value: 'Requests the record of lookups, with options that are separated by commas.',
  },
  // [INHERIT-9]
  replaceableVariable: {
    name: 'GRIDNODE_REPLACEABLE_INPUTS',
    since: '0.5',
    value: 'The inputs that inherited files replace, one on each line.',
  },
  pbsIdVariable: {
    name: 'GRIDNODE_PBS_JOBID',
    since: '0.5',
    value: "The PBS_JOBID that Slurm's pbs plugin has given to a forwarded job.",
  },
  // [VAR-1]
  pbsServerVariable: {
    name: 'GRIDNODE_PBS_SERVER',
    since: '0.6',
    value: 'The server in the ID of a job from PBS.',
  },
  // [VAR-12]
  slurmPathsVariable: {
    name: 'GRIDNODE_SLURM_PATHS',
    since: '0.6',
    value: "The paths that the home's Slurm would report for the job, as JSON.",
  },
  // [FORWARD-2]
  homeIdVariable: {
    name: 'GRIDNODE_SLURM_JOB_ID',
    since: '0.6',
    value: "The ID of a forwarded job in its home's Slurm.",
  },
  // [FORWARD-2]
  arrayTaskVariable: {
    name: 'GRIDNODE_SLURM_ARRAY_TASK',
    since: '0.6',
    value: "A forwarded task, as in 31_1. Slurm's own variables may be inherited from another job.",
  },
  // [FACT-3]
  additionsVariable: {
    name: 'GRIDNODE_ADDITIONS',
    since: '0.6',
    value: 'What the host sets for the script and again for each step, as NAME:KIND:VALUE.',
  },
  siteLayersVariable: {
    name: 'GRIDNODE_SITE_LAYERS',
    since: '0.6',
    value: "The positions in roots.layers of the layers that the home's daemon has packed.",
  },
  // [EXPORT-6]
  siteBytesVariable: {
    name: 'GRIDNODE_SITE_BYTES',
    since: '0.6',
    value: 'The size of the archives of those layers.',
  },
  homeLoginVariable: {
    name: 'GRIDNODE_HOME_LOGIN',
    since: '0.6',
    value:
      "The variables of a login shell at the home, as a JSON list of pairs. They replace the host's.",
  },
  // [SOFT-8]
  moduleStepsVariable: {
    name: 'GRIDNODE_MODULE_STEPS',
    since: '0.6',
    value:
      'A line ACTION|MODULES|ARGUMENT for each module command, with what it loads at the home.',
  },
  // [HOST-11]
  groupVariable: {
    name: 'GRIDNODE_GROUP',
    since: '0.7',
    value: "The names of the owner's groups, separated by colons. The primary group is the first.",
  },
  // [HOST-15]
  idsVariable: {
    name: 'GRIDNODE_IDS',
    since: '0.7',
    value: "The numbers of the owner and of the owner's primary group, as UID:GID.",
  },
  // [HOST-14]
  logicalDirectoryVariable: {
    name: 'GRIDNODE_LOGICAL_DIRECTORY',
    since: '0.7',
    value: "The job's directory as its owner's shell names it.",
  },
  // [VAR-13]
  impliedTasksVariable: {
    name: 'GRIDNODE_IMPLIED_NTASKS',
    since: '0.7',
    value:
      'Marks a SLURM_NTASKS that only repeats the number of nodes, and that earlier hosts need.',
  },
} as const satisfies Record<string, CarriedField>

type Names = Readonly<Record<keyof typeof carriedFields, string>>

export const {
  namedEntry,
  moreEntry,
  slotsVariable,
  signalVariable,
  gatewayVariable,
  processVariable,
  propagateVariable,
  umaskVariable,
  redirectionsVariable,
  lookupsVariable,
  replaceableVariable,
  pbsIdVariable,
  pbsServerVariable,
  slurmPathsVariable,
  homeIdVariable,
  arrayTaskVariable,
  additionsVariable,
  siteLayersVariable,
  siteBytesVariable,
  homeLoginVariable,
  moduleStepsVariable,
  groupVariable,
  idsVariable,
  logicalDirectoryVariable,
  impliedTasksVariable,
} = Object.fromEntries(Object.entries(carriedFields).map(([key, { name }]) => [key, name])) as Names
