// Lists the kinds of scheduler, and states for each how its tasks relate to the daemon's machine.
// Code outside the drivers and the config branches on these traits, never on a kind's name.
//
// Traits depend only on the kind, so the state machine, the config checks and clients can use them
// without a driver. What depends on the configuration is in the driver's `abilities`. Only the kind's
// name is stored or sent.

/** The values of `scheduler.kind`. */
export const schedulerKinds = [
  'embedded',
  'slurm',
  'grid-engine',
  'pbs',
  'torque',
  'lsf',
  'htcondor',
  'kubernetes',
  'federation',
  'none',
] as const
export type SchedulerKind = (typeof schedulerKinds)[number]
/** [NATIVE-1] The schedulers to which users submit jobs themselves. A new kind is one unless it is listed. */
export type NativeKind = Exclude<SchedulerKind, 'embedded' | 'kubernetes' | 'federation' | 'none'>

interface SchedulerTraits {
  /** The name in messages. */
  readonly title: string
  /**
   * Where tasks run: on the daemon's machine, on the nodes of the site's cluster, as jobs of another
   * federation, or nowhere [BUY-1].
   */
  readonly tasksRun: 'locally' | 'cluster' | 'forwarded' | 'nowhere'
  /**
   * What provides a task's login environment and software: a login shell on the daemon's machine,
   * the site's default image, or nothing that this site knows.
   */
  readonly login: 'host' | 'image' | 'none'
  /**
   * Whether the daemon unpacks images into its cache, or the scheduler pulls them [IMAGE-6]. With
   * `none`, tasks cannot read the cache, so the site accepts no jobs that have a data list.
   */
  readonly images: 'unpacked' | 'pulled' | 'none'
  /**
   * `driver`: the driver confines tasks as its `isolation` reports, and their processes and
   * temporary files end with them. `pod`: the scheduler runs each task in a container.
   */
  readonly sandbox: 'driver' | 'pod' | 'none'
  /** Tasks can see the site's file systems, which may contain home directories and its keys. */
  readonly seesSiteFiles: boolean
  /** Tasks could call the commands of the scheduler, so the host intercepts their submissions. */
  readonly hasSchedulerCommands: boolean
  /** Its commands include qconf, which tells its qsub from that of another scheduler. */
  readonly hasQconf?: true
  /** It starts a job only if the account's home directory exists on the node. */
  readonly needsHome?: true
  /** In `scheduler.arguments`, an option and its value are one word. */
  readonly hasOneWordOptions?: true
  /** [NATIVE-16] An agent can defer its jobs. */
  readonly defersJobs?: true
  /** [NATIVE-19] One command holds or releases hundreds of an array's tasks. */
  readonly holdsBlocks?: true
  /** Proxy nodes can forward jobs from its own queue. */
  readonly hasOverflow?: boolean
  /** The scheduler also runs jobs that the daemon has not submitted. */
  readonly hasOtherUsers: boolean
  /** A price row can name a queue. */
  readonly hasQueues: boolean
  /** A price row can offer interruptible tasks. */
  readonly allowsInterruptible: boolean
  /** [RENT-7] The driver reserves rented machines, needs a dedicated queue, or has no rentals. */
  readonly rentals: 'reserved' | 'queue' | 'none'
}

/** A batch scheduler whose nodes share software and file systems with the daemon's machine. */
const batch = {
  tasksRun: 'cluster',
  login: 'host',
  images: 'unpacked',
  sandbox: 'none',
  seesSiteFiles: true,
  hasSchedulerCommands: true,
  hasOtherUsers: true,
  allowsInterruptible: true,
} as const

const traitsByKind: Readonly<Record<SchedulerKind, SchedulerTraits>> = {
  embedded: {
    title: 'the embedded executor',
    tasksRun: 'locally',
    login: 'host',
    images: 'unpacked',
    sandbox: 'driver',
    seesSiteFiles: true,
    hasSchedulerCommands: false,
    hasOtherUsers: false,
    hasQueues: false,
    allowsInterruptible: true,
    rentals: 'reserved',
  },
  slurm: {
    ...batch,
    title: 'Slurm',
    holdsBlocks: true,
    hasOverflow: true,
    hasOneWordOptions: true,
    hasQueues: true,
    rentals: 'reserved',
  },
  'grid-engine': {
    ...batch,
    title: 'Grid Engine',
    hasQueues: true,
    hasQconf: true,
    rentals: 'reserved',
  },
  pbs: {
    ...batch,
    title: 'PBS',
    defersJobs: true,
    needsHome: true,
    hasQueues: true,
    rentals: 'queue',
  },
  torque: { ...batch, title: 'Torque', needsHome: true, hasQueues: true, rentals: 'queue' },
  lsf: { ...batch, title: 'LSF', defersJobs: true, hasQueues: true, rentals: 'queue' },
  htcondor: { ...batch, title: 'HTCondor', hasQueues: false, rentals: 'none' },
  kubernetes: {
    title: 'Kubernetes',
    tasksRun: 'cluster',
    login: 'image',
    images: 'pulled',
    sandbox: 'pod',
    seesSiteFiles: false,
    hasSchedulerCommands: true,
    hasOtherUsers: true,
    hasQueues: false,
    allowsInterruptible: false,
    rentals: 'none',
  },
  federation: {
    title: 'a gateway site',
    tasksRun: 'forwarded',
    login: 'none',
    images: 'none',
    sandbox: 'none',
    seesSiteFiles: false,
    hasSchedulerCommands: false,
    hasOtherUsers: true,
    hasQueues: false,
    allowsInterruptible: true,
    rentals: 'none',
  },
  // Its offer describes the daemon's machine, like that of a batch scheduler.
  none: {
    ...batch,
    title: 'a site without a scheduler',
    tasksRun: 'nowhere',
    seesSiteFiles: false,
    hasQueues: false,
    rentals: 'none',
  },
}

const unknownKind: SchedulerTraits = {
  ...traitsByKind.slurm,
  title: 'the scheduler',
  hasOverflow: false,
}

/** A kind that only a later version knows is assumed to be a batch scheduler. */
export function traitsOf(kind: string): SchedulerTraits {
  return Object.hasOwn(traitsByKind, kind) ? traitsByKind[kind as SchedulerKind] : unknownKind
}

/** Returns whether tasks run on machines of the site itself. */
export function hasOwnNodes(kind: string): boolean {
  const { tasksRun } = traitsOf(kind)
  return tasksRun === 'locally' || tasksRun === 'cluster'
}
