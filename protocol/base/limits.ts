// Defines the protocol's limits. Input beyond a limit is rejected and counted. Names include units.

export const limits = {
  statementBytes: 16 * 1024,
  messageBytes: 4 * 1024 * 1024,
  offerBytes: 16 * 1024,
  jsonDepth: 12,
  jsonStringBytes: 1024 * 1024,

  sitesMax: 10_000,
  /** Largest federation that is a full mesh; in larger ones a site links to a subset [LINK-1]. */
  linkedToAll: 256,
  /** Number of stored proofs of misbehavior, each up to 144 KiB. */
  evidenceKept: 1_000,
  /** Number of sites whose membership and offers two sites compare in one exchange. */
  sitesPerPage: 64,
  /** Number of heads of other logs sent in one exchange. */
  headsPerExchange: 4,
  attributesPerOffer: 64,
  /** Gossip that a site accepts from another. A busy host publishes two offers a second. */
  offersPerMinutePerSite: 150,
  callsPerMinutePerSite: 30,

  /** The default of `limits.jobs_open`, and its maximum. */
  jobsOpen: 250_000,
  jobsOpenMax: 1_000_000,
  /** Total length of the signed documents of the open jobs, which are held in memory twice. */
  openJobCharacters: 768 * 1024 * 1024,
  /** Number of finished jobs that a home keeps in memory. The others are archived. */
  finishedJobsResident: 1_000,
  walltimeSeconds: 366 * 86_400,
  tasksPerJob: 100_000,
  /** Largest task number in a job array. */
  taskNumberMax: 999_999_999,
  tasksPerTranche: 1_000,
  /** Number of short tasks that share one slot of a contract. */
  tasksPerPlace: 8,
  scriptBytes: 1024 * 1024,
  filesPerManifest: 100_000,
  pathBytes: 1_024,
  chunkBytes: 4 * 1024 * 1024,

  shortlistSites: 16,
  /** Number of sites that one auction round calls for a wide array. */
  sitesPerRound: 64,
  /** Number of ineligible sites that an auction round lists by name; the rest are only counted. */
  unfitSitesNamed: 64,
  taskAttempts: 5,
  /** [RECALL-4] Number of times that the home moves a queued task on its own initiative. */
  taskRecalls: 3,
  /** [ADOPT-2] Longest downtime of a host for which a home waits. */
  downtimeSeconds: 7 * 86_400,
  /** [SPARE-3] Number of preemptions of a task that do not count as attempts. */
  taskPreemptions: 20,
  /** Number of times that a task may be requeued with its files. */
  taskRestarts: 1_000,
  bidsOpenPerHost: 1_000,
  bidsOpenPerHome: 250,
  /** [BID-14] A home gets half of what the others leave. */
  contractsOpenPerHost: 20_000,
  /** Total size of the signed jobs of one home at which a host stops bidding for that home. */
  hostJobCharactersPerHome: 64 * 1024 * 1024,

  outboxStatementsPerPeer: 100_000,
  statementsPerMessage: 64,
  apiBodyBytes: 8 * 1024 * 1024,
} as const
